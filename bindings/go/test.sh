#!/bin/sh
# Tests the Go packages against real servers. The library is found by pkg-config; the nodes of dqlite are run by
# target/debug/quorate.
set -eu
cd "$(dirname "$0")"

# The tests also cover the code that Go 1.27 and later versions read rows with.
export GOTOOLCHAIN=go1.27.5+auto
# A result that was cached says nothing about the library, which Go does not look at.
go test -race -count=1 -timeout 300s ./...
# The modules that replace go-dqlite and picodata-go, and that for OpenTelemetry.
for module in replace/* otelquorate; do
    (cd "$module" && go test -race -count=1 -timeout 300s ./...)
done
# Beside pgx and the libraries that stand on database/sql, which are a module of their own.
cd compat
go test -race -count=1 -timeout 120s ./...
