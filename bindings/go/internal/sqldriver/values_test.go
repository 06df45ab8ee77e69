package sqldriver

import (
	"database/sql/driver"
	"testing"
)

type wrapper struct{ inner any }

func (w *wrapper) Value() (driver.Value, error) { return w.inner, nil }

func TestWrappersDoNotChangeAValueForDqlite(t *testing.T) {
	id := [16]byte{1}
	for arg, want := range map[any]any{&id: id, &wrapper{id}: id, &wrapper{&wrapper{7}}: int64(7), &wrapper{(*int)(nil)}: nil} {
		if got, err := forDqlite(arg); err != nil || got != want {
			t.Errorf("%v: %v, %v", arg, got, err)
		}
	}
	endless := &wrapper{}
	endless.inner = endless
	if _, err := forDqlite(endless); err == nil {
		t.Error("a Valuer that returns itself was accepted")
	}
}
