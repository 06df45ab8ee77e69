package dqlite

import (
	"net/url"
	"slices"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// locate returns the URL for a data source name: a database, which options may follow after a `?`.
func locate(name string) (string, error) {
	// A name that was read from a file may end with a line break.
	file, options, _ := strings.Cut(strings.TrimSpace(name), "?")
	if file == "" || strings.ContainsAny(file, "/\\") {
		return "", capi.Errorf(capi.KindConfig,
			"the database name is %q; it has to be a file name without a directory", file)
	}
	// Characters that join options belong after the question mark. Here they would become part of the name.
	if at := strings.IndexAny(file, "&#;="); at >= 0 {
		return "", capi.Errorf(capi.KindConfig,
			"the database name has %q in it; options begin with `?` and are joined by `&`", file[at:at+1])
	}
	var own []string
	isReadOnly := false
	for parameter := range strings.SplitSeq(options, "&") {
		switch key, value, _ := strings.Cut(parameter, "="); {
		case key == "mode" && value == "ro":
			isReadOnly = true
		case key == "immutable" || key == "_query_only":
			isReadOnly = isReadOnly || !slices.Contains([]string{"0", "false", "no", "off"}, strings.ToLower(value))
		case key == "mode" && value != "rw" && value != "rwc":
			return "", capi.Errorf(capi.KindConfig,
				"the database name has mode=%s, but a cluster stores each database; use ro, rw or rwc", value)
		case parameter != "" && !isAboutFiles(key):
			own = append(own, parameter)
		}
	}
	if isReadOnly {
		if sqldriver.Names(options, "on_connect") {
			return "", capi.Errorf(capi.KindConfig,
				"the database name forbids writes, and has on_connect too; give only that, with PRAGMA query_only = ON")
		}
		own = append(own, "on_connect=PRAGMA%20query_only%3DON")
	}
	if len(own) == 0 {
		return locateFile(file), nil
	}
	return locateFile(file) + "?" + strings.Join(own, "&"), nil
}

// isAboutFiles reports whether a parameter is one of SQLite's URIs, or one of go-sqlite3's, which begin with an underscore.
// The documentation of go-dqlite before version 1 calls all of them valid.
func isAboutFiles(key string) bool {
	return strings.HasPrefix(key, "_") || slices.Contains([]string{"cache", "mode", "modeof", "nolock", "psow", "vfs"}, key)
}

// locateFile returns the URL of a database. Its host is a placeholder for the store.
func locateFile(file string) string {
	return "dqlite://store:1/" + strings.ReplaceAll(url.QueryEscape(file), "+", "%20")
}
