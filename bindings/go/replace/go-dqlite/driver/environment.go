package driver

import (
	"fmt"
	"os"
	"strings"

	core "github.com/quorate/quorate/bindings/go/dqlite"
)

// optionsVariable turns features of the library on for a program whose source is not changed.
const optionsVariable = "QUORATE_GO_DQLITE"

// fromEnvironment returns the options in optionsVariable, such as `group_commit=on&exactly_once=on`.
func fromEnvironment() ([]core.DriverOption, error) {
	var implied, given []core.DriverOption
	isSeparator := func(r rune) bool { return r == '&' || r == ',' }
	for _, pair := range strings.FieldsFunc(strings.TrimSpace(os.Getenv(optionsVariable)), isSeparator) {
		name, value, _ := strings.Cut(strings.ToLower(pair), "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch name {
		case "group_commit", "exactly_once", "busy_timeout", "early_answers", "rewrite", "placeholders":
		default:
			const accepted = "early_answers, rewrite, placeholders, group_commit, exactly_once and busy_timeout"
			return nil, fmt.Errorf("%s has %q; it accepts %s, joined by `&`", optionsVariable, name, accepted)
		}
		option := core.WithOption(name, value)
		if _, err := core.NewDriver(core.NewInmemServerStore(), option); err != nil {
			return nil, fmt.Errorf("%s: %w", optionsVariable, err)
		}
		given = append(given, option)
		// go-dqlite's writes wait for nothing, and then not for a group either.
		if name == "group_commit" && value != "off" && value != "pool" {
			implied = []core.DriverOption{core.WithOption("busy_timeout", "5s")}
		}
	}
	return append(implied, given...), nil
}
