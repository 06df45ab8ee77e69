#!/bin/sh
# Builds the engine: dqlite, SQLite, libuv, LZ4 and our patches, as one object that needs only the C library.
#
#     build.sh FOLDER [VARIANT]
#
# FOLDER gets libquorate-engine.a, its `version`, the list `components`, and `licenses`. The status is 3 if the sources cannot be had.
# The cache keeps the result, so a second run fetches and compiles nothing.
#
# The variants are for tests, and are shared libraries. libquorate-engine.so is `address` (with UBSan) or `thread` for gcc's sanitizers,
# or `coverage` for clang. `upstream` is a libdqlite.so.0 with none of our code.
# ENGINE_CC is the compiler, $CC or cc unless set; link.sh names the other tools. ENGINE_WARNINGS=error adds -Werror.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
folder=${1:--} variant=${2:-}
case $#:$variant in
1: | 2:address | 2:thread | 2:coverage | 2:upstream) [ "${folder#-}" = "$folder" ] ;;
*) false ;;
esac || fail "usage: $0 FOLDER [address | thread | coverage | upstream]" 2
export ENGINE_CC="${ENGINE_CC:-${CC:-cc}}"
cc=$ENGINE_CC
for tool in "${cc%% *}" sha256sum flock tar awk; do
    command -v "$tool" >/dev/null || fail "its build needs the program $tool; install that"
done
if [ -e "$folder" ] && [ ! -e "$folder/key" ] && [ -n "$(ls -A "$folder")" ]; then
    fail "$folder has other files: name an empty folder"
fi

sources=$(sh "$here/sources.sh")
# It opens the cache too, so it comes first.
own=$(mktemp -d)
trap 'rm -rf "$own"' EXIT
sh "$here/licenses.sh" "$own/licenses"
open_cache
work=$cache/building
trap 'rm -rf "$own" "$work"' EXIT
rm -rf "$work"
mkdir -p "$work/result"
# The licences have all sources and scripts, so they determine the result.
licenses=$work/result/licenses
mv "$own/licenses" "$licenses"
built=$cache/library-$({ sums_in "$licenses" && echo "${cc##*/} $variant" && $cc --version && uname -m; } | short_sum)

is_whole() {
    [ -d "$1" ] && [ -e "$built.sums" ] && [ "$(sums_in "$1")" = "$(cat "$built.sums")" ]
}
if ! is_whole "$built" || { [ "${ENGINE_WARNINGS:-}" = error ] && [ ! -e "$built.strict" ]; }; then
    rm -rf "$built"
    lay_out "$sources" "$work/tree" "$variant"
    (cd "$work/tree" && sh "$here/compile.sh" all "$cache/objects" "$variant" >&2) ||
        fail "it does not compile with $cc; if that is for a warning, ENGINE_WARNINGS=print goes on"
    case $variant in
    '') library=libquorate-engine.a ;;
    upstream) library=libdqlite.so.0 ;;
    *) library=libquorate-engine.so ;;
    esac
    (cd "$work/tree" && sh "$here/link.sh" "$work/result/$library" >&2)
    [ "${ENGINE_WARNINGS:-}" != error ] || touch "$built.strict"
    pinned dqlite 2 >"$work/result/version"
    pins >"$work/result/components"
    echo "${built##*/}" >"$work/result/key"
    sums_in "$work/result" >"$built.sums"
    mv "$work/result" "$built"
fi

! is_whole "$folder" || exit 0
rm -rf "$folder"
mkdir -p "$(dirname "$folder")"
cp -R "$built" "$folder"
