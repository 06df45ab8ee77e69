package picodata_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"runtime"
	"strings"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
)

func TestBeforeConnectSuppliesThePassword(t *testing.T) {
	place, err := url.Parse(testcluster.Single(t, "standin").URL)
	if err != nil {
		t.Fatal(err)
	}
	password, _ := place.User.Password()
	place.User = url.User(place.User.Username())
	for expected, change := range map[string]func(*picodata.ConnConfig) error{
		"":                   func(*picodata.ConnConfig) error { return nil },
		"no token":           func(*picodata.ConnConfig) error { return errors.New("no token") },
		"cannot change Host": func(c *picodata.ConnConfig) error { c.Port++; return nil },
		"with a NUL":         func(c *picodata.ConnConfig) error { c.Password += "\x00"; return nil },
		"is longer than":     func(c *picodata.ConnConfig) error { c.Password = strings.Repeat("x", 1<<17); return nil },
		"has not returned":   func(*picodata.ConnConfig) error { runtime.Goexit(); return nil },
	} {
		change := change
		config, err := picodata.ParseConfig(place.String())
		if err != nil {
			t.Fatal(err)
		}
		supply := func(ctx context.Context, c *picodata.ConnConfig) error {
			_, hasDeadline := ctx.Deadline()
			if !hasDeadline || fmt.Sprintf("%s@%s:%d", c.User, c.Host, c.Port) != place.User.Username()+"@"+place.Host {
				return fmt.Errorf("unexpected %+v", c)
			}
			c.Password = password
			return change(c)
		}
		pool, err := picodata.NewWithConfig(soon(t), config, quiet(), picodata.WithBeforeConnect(supply))
		if err != nil {
			t.Fatal(err)
		}
		_, err = pool.Exec(soon(t), "SELECT 1")
		if (err == nil) != (expected == "") || err != nil && !strings.Contains(err.Error(), expected) {
			t.Errorf("expected %q: %v", expected, err)
		}
		pool.Close()
	}
}

// Programs may compare configurations, so Config can have no field that is a function.
var _ map[picodata.Config]bool
