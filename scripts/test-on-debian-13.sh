#!/bin/sh
# Runs the tests of tests/dqlite with the packages of Debian 13: libdqlite 1.18.1, its SQLite, its libuv and its libc.
#
#     test-on-debian-13.sh [ARGUMENT OF THE TEST PROGRAM]...
#
# With DQLITE_FORK=cowsql in the environment, it takes libcowsql 1.15.8 and its libraft in place of libdqlite.
#
# It compiles nothing, and takes the programs that `make test-programs` has built. Copies of them get that libc's loader.
set -eu
cd "$(dirname "$0")/.."
engine=$PWD/target/debian-13${DQLITE_FORK:+-$DQLITE_FORK}
status=0
scripts/debian-engine.sh trixie "$engine" || status=$?
if [ $status = 3 ]; then
    exec scripts/not-run.sh "the tests with Debian 13's libdqlite" "it cannot be fetched"
fi
[ $status = 0 ] || exit $status

built=${CARGO_TARGET_DIR:-target}/debug
# The newest program named dqlite-HASH.
tests=$(find "$built/deps" -maxdepth 1 -name 'dqlite-*' -type f -executable -printf '%T@ %p\n' | sort -n | sed -n '$s/^[^ ]* //p')
if [ -z "$tests" ]; then
    echo "$built has no test programs: run make test-programs first" >&2
    exit 1
fi
# The tests find the program one folder above their own.
mkdir -p "$engine/programs/deps"
copy() {
    objcopy --strip-debug "$1" "$2"
    patchelf --set-interpreter "$(echo "$engine"/lib/ld-linux*.so.?)" "$2"
    # Unlike RUNPATH, this also holds for the libraries that libdqlite needs.
    patchelf --force-rpath --set-rpath "$engine/lib" "$2"
}
copy "$built/quorate" "$engine/programs/quorate"
copy "$tests" "$engine/programs/deps/dqlite"
unset QUORATE_PROGRAM CARGO_BIN_EXE_quorate
export QUORATE_LIBDQLITE=$engine/lib/lib${DQLITE_FORK:-dqlite}.so.0
# What 1.18.1 and cowsql 1.15.8 report.
export QUORATE_TEST_ENGINE=1.18.0
[ "${DQLITE_FORK:-}" != cowsql ] || QUORATE_TEST_ENGINE=1.15.6
exec "$engine/programs/deps/dqlite" "$@"
