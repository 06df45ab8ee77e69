#!/bin/sh
# Puts the packages of the tests into Go's cache. `make test-all` does that while other tests wait for servers.
set -eu
cd "$(dirname "$0")"

compile() {
    go list -export -deps -test "$@" >/dev/null
}

export GOTOOLCHAIN=go1.27.5+auto
for module in . replace/* otelquorate compat; do
    (cd "$module" && compile -race ./...)
done
(cd compat && compile -tags libsqlite3 ./sessions)
