#!/bin/sh
# Prints the folder that has the pinned sources, unpacked, verified and without our changes. The status is 3 if they cannot be had.
#
# It has dqlite/, sqlite/, libuv/ and lz4/, with only the files that the build reads, and dqlite's whole archive in package/.
# In the crate and the sdist it is `sources` beside this script, and otherwise in the cache.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
wanted=$(pinned tree 2)

if [ -e "$here/sources" ]; then
    [ "$(sums_in "$here/sources" | sum)" = "$wanted" ] ||
        fail "$here/sources is refused: it does not have the SHA-256 that engine/versions pins; unpack the package again"
    echo "$here/sources"
    exit
fi

open_cache
tree=$cache/sources-$(pins | short_sum)
is_whole() {
    [ -d "$tree" ] && [ "$(sums_in "$tree" | sum)" = "$wanted" ]
}
# A folder that the user names is looked at even if the cache has all.
if [ -n "${QUORATE_ENGINE_SOURCES:-}" ] || ! is_whole; then
    sh "$here/fetch.sh" "$cache/archives"
fi
if is_whole; then
    echo "$tree"
    exit
fi

work=$cache/unpacking
trap 'rm -rf "$work"' EXIT
rm -rf "$work" "$tree"
mkdir -p "$work/tree/package"
cd "$work"

# unpack NAME FILE...: the archive into NAME/, and these files of it into tree/NAME/.
unpack() {
    name=$1
    shift
    mkdir "$name"
    tar -C "$name" --strip-components 1 --no-same-owner -xf "$cache/archives/$(pinned "$name" 3)"
    [ $# != 0 ] || return 0
    mkdir "tree/$name"
    tar -C "$name" -cf - "$@" | tar -C "tree/$name" --no-same-owner -xf -
}
unpack dqlite LICENSE Makefile.am include src
unpack libuv LICENSE LICENSE-extra include src
rm -r tree/libuv/src/win
unpack lz4 lib
unpack sqlite
unpack grammar
cp "$cache/archives/$(pinned dqlite 3)" tree/package

# Debian's SQLite has ORDER BY and LIMIT in UPDATE and DELETE. That is an option of the parser generator, and the crate has the
# parser without it. So the parser is generated anew, from a grammar that gives the crate's parser without the option.
"${HOST_CC:-cc}" -w -o lemon grammar/tool/lemon.c
# parser [OPTION]: prints it as an amalgamation has it.
parser() {
    (cd grammar/src && ../../lemon -q -l -T../tool/lempar.c "$@" parse.y) || exit
    sed 's|^#include "sqliteInt.h"||' grammar/src/parse.c
}
code() {
    sed -e 's/^SQLITE_PRIVATE //' -e 's/[[:space:]]*$//' -e '/#include/d' -e '/^\/\*\*.* parse\.c \*/d' -e '/^$/d'
}
amalgamation=sqlite/sqlite3/sqlite3.c
in_amalgamation='/Begin file parse\.c/,/End of parse\.c/'
[ "$(parser | code)" = "$(sed -n "${in_amalgamation}p" $amalgamation | code)" ] ||
    fail "the grammar $(pinned grammar 2) does not give the parser of SQLite $(pinned sqlite 2); pin one that does"
parser -DSQLITE_ENABLE_UPDATE_DELETE_LIMIT >parser.c
mkdir tree/sqlite
cp sqlite/sqlite3/sqlite3.h sqlite/sqlite3/sqlite3ext.h tree/sqlite
{
    echo '#define SQLITE_ENABLE_UPDATE_DELETE_LIMIT 1'
    sed -e '/Begin file parse\.c/r parser.c' -e "${in_amalgamation}d" $amalgamation
} >tree/sqlite/sqlite3.c

# cargo leaves hidden files out of a crate.
find tree -name '.*' -type f -exec rm {} +
actual=$(sums_in tree | sum)
[ "$actual" = "$wanted" ] || fail "the unpacked sources have the SHA-256 $actual, and the line \`tree\` of engine/versions has $wanted"
mv tree "$tree"
echo "$tree"
