package quorate_test

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestRegisterVFSWithoutSQLite(t *testing.T) {
	for _, register := range []func() error{quorate.RegisterVFS, quorate.RegisterDefaultVFS} {
		if failure, ok := errors.AsType[*quorate.Error](register()); !ok || failure.Kind != quorate.KindUnsupported {
			t.Errorf("got %v", failure)
		}
	}
}
