#!/bin/sh
# Runs the tests of tests/dqlite on stock nodes of Debian 13: libdqlite 1.18.1, its SQLite, its libuv and its libc.
#
#     test-on-debian-13.sh [ARGUMENT OF THE TEST PROGRAM]...
#
# With DQLITE_FORK=cowsql in the environment, it takes libcowsql 1.15.8 and its libraft in place of libdqlite.
set -eu
cd "$(dirname "$0")/.."
engine=$PWD/target/debian-13${DQLITE_FORK:+-$DQLITE_FORK}
status=0
scripts/debian-engine.sh trixie "$engine" || status=$?
if [ $status = 3 ]; then
    exec scripts/not-run.sh "the tests with Debian 13's libdqlite" "it cannot be fetched"
fi
[ $status = 0 ] || exit $status

export QUORATE_TEST_LIBDQLITE="$engine/lib/lib${DQLITE_FORK:-dqlite}.so.0"
# What 1.18.1 and cowsql 1.15.8 report.
export QUORATE_TEST_ENGINE=1.18.0
[ "${DQLITE_FORK:-}" != cowsql ] || QUORATE_TEST_ENGINE=1.15.6
exec cargo test --all-features --test dqlite -- "$@"
