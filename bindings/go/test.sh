#!/bin/sh
# Tests the Go packages against real servers. The library is found by pkg-config; the nodes of dqlite are run by
# target/debug/quorate.
#
#     [SKIP=PATTERN] [RUN=PATTERN] test.sh [FOLDER]...    folders of packages, from the top of the repository
set -eu
cd "$(dirname "$0")"

export GOTOOLCHAIN=go1.27.5+auto
# `make test-picodata` runs the tests that need a real Picodata.
skip="^(TestReal.*${SKIP:+|$SKIP})\$"
# A result that was cached says nothing about the library, which Go does not look at.
run() {
    go test -race -count=1 -timeout 300s -skip "$skip" ${RUN:+-run "^($RUN)\$"} "$@"
}
if [ $# = 0 ] && [ -n "${RUN:-}" ]; then
    # The other packages need not be linked.
    files=$(grep -rlE --include='*_test.go' "^func ($RUN)\(" .) || { echo "no test is named $RUN" >&2; exit 1; }
    # shellcheck disable=SC2046 # a list of words
    set -- $(echo "$files" | sed 's|^\.\(.*\)/.*|bindings/go\1|' | sort -u)
fi
if [ $# != 0 ]; then
    for folder in "$@"; do
        (cd "../../$folder" && run -p 1 .)
    done
    exit
fi
# The others replace go-dqlite and picodata-go, are for OpenTelemetry, and test beside pgx and other libraries.
for module in . replace/* otelquorate compat; do
    (cd "$module" && run ./...)
done
# With this tag, go-sqlite3 uses the system's SQLite, which need not be compiled. The race detector would double the time.
(cd compat && run -race=false -tags libsqlite3 ./sessions)
