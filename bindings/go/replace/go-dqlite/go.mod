// This is quorate's replacement for go-dqlite. It is not Canonical's module, and contains none of its code.
module github.com/canonical/go-dqlite/v3

go 1.27.0

require github.com/quorate/quorate/bindings/go v0.0.0

// It reads and writes the files of YamlNodeStore, whatever their names. go-dqlite requires the same version.
require gopkg.in/yaml.v2 v2.4.0

replace github.com/quorate/quorate/bindings/go => ../..
