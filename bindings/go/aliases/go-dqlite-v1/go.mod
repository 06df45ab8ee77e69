// This is a part of quorate, not the module that has this path. It gives that path to ../../replace/go-dqlite.
module github.com/canonical/go-dqlite

go 1.27.0

require github.com/canonical/go-dqlite/v3 v3.0.0
