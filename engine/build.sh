#!/bin/sh
# Builds the engine: dqlite, SQLite, libuv, LZ4 and our patches, as one library that needs only the C library.
#
#     build.sh FOLDER [VARIANT]
#
# FOLDER gets libdqlite.so.0, its debug symbols, its `version`, the list `components`, and `licenses`. The status is 3 if the sources
# cannot be had. The cache keeps the result, so a second run fetches and compiles nothing.
#
# The variants are for tests: `address` (with UBSan) and `thread` for gcc's sanitizers, `coverage` for clang, and `upstream`, which
# has none of our code. ENGINE_CC is the compiler, cc unless set, and ENGINE_OBJCOPY its objcopy. ENGINE_WARNINGS=error adds -Werror.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
folder=${1:--} variant=${2:-}
case $#:$variant in
1: | 2:address | 2:thread | 2:coverage | 2:upstream) [ "${folder#-}" = "$folder" ] ;;
*) false ;;
esac || fail "usage: $0 FOLDER [address | thread | coverage | upstream]" 2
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
    tar -C "$here" --exclude ./sources --exclude __pycache__ -cf - . | tar -C "$1" --no-same-owner -xf -
}
work=$cache/building
trap 'rm -rf "$work"' EXIT
rm -rf "$work"
mkdir -p "$work/result/licenses/source/engine"
licenses=$work/result/licenses
own_files "$licenses/source/engine"
built=$cache/library-$({ sums_in "$licenses" && echo "${cc##*/} $variant" && $cc --version && uname -m; } | short_sum)

is_whole() {
    [ -d "$1" ] && [ -e "$built.sums" ] && [ "$(sums_in "$1")" = "$(cat "$built.sums")" ]
}
# The library keeps the names of its functions, for backtraces.
split_symbols() {
    objcopy=${ENGINE_OBJCOPY:-$($cc -print-prog-name=objcopy)} &&
        "$objcopy" --only-keep-debug "$1" "$1.debug" && "$objcopy" --strip-debug --add-gnu-debuglink="$1.debug" "$1"
}
if ! is_whole "$built" || { [ "${ENGINE_WARNINGS:-}" = error ] && [ ! -e "$built.strict" ]; }; then
    rm -rf "$built"
    lay_out "$sources" "$work/tree" "$variant"
    (cd "$work/tree" && sh "$here/compile.sh" library "$cache/objects" "$variant" >&2) ||
        fail "it does not compile with $cc; if that is for a warning, ENGINE_WARNINGS=print goes on"
    [ "${ENGINE_WARNINGS:-}" != error ] || touch "$built.strict"
    mv "$work/tree/libdqlite.so.0" "$work/result"
    [ -n "$variant" ] || split_symbols "$work/result/libdqlite.so.0" ||
        echo "the engine keeps its debug symbols inside; for a smaller one, name the objcopy of $cc in ENGINE_OBJCOPY" >&2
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
