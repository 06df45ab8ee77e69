#!/bin/sh
# Builds the test programs of the pinned dqlite, with the objects of the engine or with unchanged ones. Run by suite.py.
#
#     build-suite.sh FOLDER [upstream]      FOLDER must not exist; it gets the programs, named *-test
# shellcheck disable=SC2086,SC2046 # the compiler, its flags and the files are lists of words
set -eu
tests=$(cd "$(dirname "$0")" && pwd)
here=$tests/../../engine
# shellcheck source=engine/common.sh
. "$here/common.sh"
sources=$(sh "$here/sources.sh")
open_cache
lay_out "$sources" "$1" "${2:-}"
cd "$1"
[ ! -e quorate ] || cp "$tests/attach.c" quorate
sh "$here/compile.sh" all "$cache/objects"
tar -C dqlite --strip-components 1 --no-same-owner -xf package/* --wildcards --no-wildcards-match-slash '*/test'
# The runner takes a name for a prefix. With the NUL compared too, it runs one test.
sed -i 's/strlen(\*test_name + pre_l)/& + 1/' dqlite/test/lib/munit.c
# Some tests declare a connection, which has a member of the engine.
[ ! -e quorate ] || sed -i '1i #include "../../quorate/hooks.h"' dqlite/src/conn.h
sums_in dqlite/test >>dqlite.included

# Prints the words of a variable of dqlite's Makefile.
listed() {
    sed -e :a -e '/\\$/{N; s/\\\n//; ba}' dqlite/Makefile.am | sed -n "s/^$1 *+\?=//p" | xargs -n 1 | sort -u
}
files_of() {
    listed "$(echo "$1" | tr - _)_SOURCES" | sed -n 's|^test/|dqlite/&|p'
}
programs=$(listed check_PROGRAMS)
for name in libtest_la $programs; do files_of "$name"; done |
    xargs -n 1 -P "${NUM_JOBS:-$(nproc)}" sh "$here/compile.sh" object "$cache/objects"
ar rcs helpers.a $(files_of libtest_la | sed 's/$/.o/')
for name in $programs; do
    ${ENGINE_CC:-cc} -o "$name" $(files_of "$name" | sed 's/$/.o/') helpers.a $(cat link.flags)
done
