#!/bin/sh
# Lints the Go packages, and compiles what their tests need. The library is found by pkg-config.
set -eu
cd "$(dirname "$0")"

unformatted=$(gofmt -l .)
if [ -n "$unformatted" ]; then
    echo "gofmt would change: $unformatted" >&2
    exit 1
fi

# compile ARGUMENTS: puts the packages of these tests into Go's cache. `make test` does that while other tests wait for servers.
compile() {
    go list -export -deps -test "$@" >/dev/null
}
(cd libraries && compile ./bun ./crdb ./gorm ./sqlx)

# The code that Go 1.27 and later versions read rows with is covered too.
export GOTOOLCHAIN=go1.27.5+auto
go vet ./...
go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
compile -race ./...
for module in replace/* otelquorate; do
    (cd "$module" && go vet ./... && go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./... && compile -race ./...)
done
cd compat
go vet ./...
compile -race ./...
