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
cp "$cache/archives/$(pinned dqlite 3)" tree/package

(cd sqlite && sh "$here/amalgamate.sh" >&2)
mkdir tree/sqlite
cp sqlite/sqlite3.c sqlite/sqlite3.h sqlite/src/sqlite3ext.h tree/sqlite

# cargo leaves hidden files out of a crate.
find tree -name '.*' -type f -exec rm {} +
actual=$(sums_in tree | sum)
[ "$actual" = "$wanted" ] || fail "the unpacked sources have the SHA-256 $actual, and the line \`tree\` of engine/versions has $wanted"
mv tree "$tree"
echo "$tree"
