#!/bin/sh
# Builds the engine: dqlite, SQLite, libuv, LZ4 and our patches, as one library that needs only the C library.
#
#     build.sh FOLDER
#
# FOLDER gets libdqlite.so.0, its `version`, the list `components`, and `licenses`. The status is 3 if the sources cannot be had.
# ENGINE_CC is the compiler, cc unless set. The cache keeps the result, so a second run fetches and compiles nothing.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
[ $# = 1 ] && [ "${1#-}" = "$1" ] || fail "usage: $0 FOLDER" 2
folder=$1
cc=${ENGINE_CC:-cc}
for tool in "${cc%% *}" sha256sum flock tar awk; do
    command -v "$tool" >/dev/null || fail "its build needs the program $tool; install that"
done
if [ -e "$folder" ] && [ ! -e "$folder/key" ] && [ -n "$(ls -A "$folder")" ]; then
    fail "$folder has other files: name an empty folder"
fi

sources=$(sh "$here/sources.sh")
open_cache

# What we add to the sources. It is passed on with them, as the LGPL asks.
own_files() {
    tar -C "$here" --exclude ./sources -cf - . | tar -C "$1" --no-same-owner -xf -
}
work=$cache/building
trap 'rm -rf "$work"' EXIT
rm -rf "$work"
mkdir -p "$work/result/licenses/source/engine"
licenses=$work/result/licenses
own_files "$licenses/source/engine"
built=$cache/library-$({ sums_in "$licenses" && echo "${cc##*/}" && $cc --version && uname -m; } | short_sum)

is_whole() {
    [ -d "$1" ] && [ -e "$built.sums" ] && [ "$(sums_in "$1")" = "$(cat "$built.sums")" ]
}
if ! is_whole "$built"; then
    rm -rf "$built"
    cp -R "$sources" "$work/tree"
    chmod -R u+w "$work/tree"
    sh "$here/change.sh" apply "$work/tree"
    cp -R "$here/src" "$work/tree/quorate"
    cp "$here/exports.map" "$work/tree"
    (cd "$work/tree" && sh "$here/compile.sh" "$cache/objects" >&2) || fail "it does not compile with $cc"
    mv "$work/tree/libdqlite.so.0" "$work/result"
    pinned dqlite 2 >"$work/result/version"
    pins >"$work/result/components"
    echo "${built##*/}" >"$work/result/key"

    cp "$sources"/package/* "$licenses/source"
    cat "$here/NOTICE" "$work/result/components" >"$licenses/README"
    cp "$sources/dqlite/LICENSE" "$licenses/dqlite"
    cp "$here/GPL-3" "$licenses"
    cat "$sources/libuv/LICENSE" "$sources/libuv/LICENSE-extra" >"$licenses/libuv"
    cp "$sources/lz4/lib/LICENSE" "$licenses/lz4"
    sums_in "$work/result" >"$built.sums"
    mv "$work/result" "$built"
fi

! is_whole "$folder" || exit 0
# A node that runs keeps the file that it has opened.
rm -rf "$folder"
mkdir -p "$(dirname "$folder")"
cp -R "$built" "$folder"
