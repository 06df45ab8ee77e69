module github.com/quorate/quorate/bindings/go/compat

go 1.27.0

require (
	github.com/jackc/pgx/v5 v5.13.0
	github.com/mattn/go-sqlite3 v1.14.32
	github.com/quorate/quorate/bindings/go v0.0.0
	gopkg.in/yaml.v3 v3.0.1
)

require (
	example.org/original v1.1.0
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	github.com/jackc/puddle/v2 v2.2.3 // indirect
	github.com/picodata/picodata-go v1.1.0
	github.com/rogpeppe/go-internal v1.9.0 // indirect
	golang.org/x/sync v0.22.0 // indirect
	golang.org/x/text v0.41.0 // indirect
)

replace github.com/quorate/quorate/bindings/go => ../

replace github.com/picodata/picodata-go => ../replace/picodata-go

// The original has another path here, so that one test can run it beside its replacement.
replace example.org/original => github.com/picodata/picodata-go v1.1.0
