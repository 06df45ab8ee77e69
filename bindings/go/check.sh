#!/bin/sh
# Lints the Go packages. The library is found by pkg-config.
set -eu
cd "$(dirname "$0")"

unformatted=$(gofmt -l .)
if [ -n "$unformatted" ]; then
    echo "gofmt would change: $unformatted" >&2
    exit 1
fi

export GOTOOLCHAIN=go1.27.5+auto
for module in . replace/* otelquorate; do
    (cd "$module" && go vet ./... && go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...)
done
cd compat
go vet -tags xorm,libsqlite3 ./...
go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 -tags xorm,libsqlite3 ./matrix ./sessions ./xorm
