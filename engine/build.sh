#!/bin/sh
# Builds the engine: dqlite, SQLite, libuv, LZ4 and our patches in C, as one library that needs only the C library.
#
#     build.sh FOLDER
#
# FOLDER gets libdqlite.so.0, its `version`, the list `components`, and `licenses`. The status is 3 if the sources cannot be had,
# or are of an untested version that does not compile.
# ENGINE_CC is the compiler, cc unless set. With ENGINE_RELEASE=1, only the versions that the file `versions` lists are accepted.
#
# Sources, objects and libraries are kept in ~/.cache/quorate/engine, each under a hash of what it is made of, so a second run
# fetches and compiles nothing. Sources are fetched anew when `versions`, sources.sh or the crate of SQLite changes.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/versions"
[ $# = 1 ] || { echo "usage: $0 FOLDER" >&2; exit 2; }
folder=$1
linked=$here/../src/embedded/node/patches/linked
cc=${ENGINE_CC:-cc}
umask 022

cache=${XDG_CACHE_HOME:-${HOME:-}/.cache}/quorate/engine
{ mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; } || cache=$here/../target/engine-cache
mkdir -p "$cache"
cache=$(cd "$cache" && pwd)
exec 9>"$cache/lock"
flock 9

key() {
    sha256sum | cut -c 1-16
}

sources=$cache/sources-$({
    cat "$here/versions" "$here/sources.sh"
    grep -A 3 '^name = "libsqlite3-sys"' "$here/../Cargo.lock"
} | key)
if [ ! -e "$sources" ]; then
    rm -rf "$sources.new"
    sh "$here/sources.sh" "$sources.new"
    mv "$sources.new" "$sources"
fi

version_of() {
    sed -n "s/^$1 \([^ ]*\) .*/\1/p" "$sources/components"
}
doubt() {
    echo "the engine: $1" >&2
    [ -z "${ENGINE_RELEASE:-}" ] || exit 1
    # A failure to compile is then no fault of ours, and counts as sources that cannot be had.
    trap '[ $? = 0 ] || { echo "the engine: this version cannot be built" >&2; exit 3; }' EXIT
}
# check NAME TESTED
check() {
    case " $2 " in
    *" $(version_of "$1") "*) ;;
    *) doubt "$1 $(version_of "$1") is not a tested version ($2); if make test passes, add it to engine/versions" ;;
    esac
}
check dqlite "$DQLITE_TESTED"
check sqlite "$SQLITE_TESTED"
! grep -q 'without LIMIT' "$sources/components" ||
    doubt "UPDATE and DELETE have no LIMIT, because the source package sqlite3 was not to be had, or has other rules; remove $sources to try again"

objects=$cache/objects-$({
    cat "$sources/checksums" "$here/compile.mk"
    echo "${cc##*/}"
    $cc --version
    uname -m
} | key)
mkdir -p "$objects"
ln -sfn "$sources" "$objects/sources"
if [ ! -e "$objects/objects" ]; then
    echo "compiling dqlite $(version_of dqlite) and SQLite $(version_of sqlite), once, in $cache" >&2
    MAKEFLAGS='' make --silent --directory "$objects" --file "$here/compile.mk" --jobs "$(nproc)" CC="$cc" >&2
fi

built=$cache/library-$({ echo "${objects##*/}"; cat "$sources/components" "$here"/* "$linked"/* 2>/dev/null; } | key)
if [ ! -e "$built" ]; then
    new=$built.new
    rm -rf "$new"
    mkdir -p "$new/own" "$new/licenses/source/engine"
    # shellcheck disable=SC2046 # lists of words
    (
        cd "$objects"
        for file in "$linked"/*.c; do
            [ -e "$file" ] || file=/dev/null
            $cc $(cat flags) -Wall -Wextra -isystem sources/dqlite -x c -c -o "$new/own/${file##*/}.o" "$file"
        done
        # Each __wrap_NAME of our files gets the calls of NAME from all other objects.
        # The library has a name of its own, so that a program that also links the system's libdqlite gets that one.
        $cc -shared -s -o "$new/libdqlite.so.0" "$new"/own/*.o $(cat objects) -Wl,-soname,libquorate-engine.so.0 \
            -Wl,--version-script="$here/exports.map" -Wl,-Bsymbolic -Wl,--gc-sections -Wl,-z,defs -Wl,-z,relro -Wl,-z,now \
            $(cat "$new"/own/*.o | grep -ao '__wrap_[A-Za-z0-9_]*' | sort -u | sed 's/__wrap_/-Wl,--wrap=/') -lpthread -ldl -lrt -lm
    )
    rm -r "$new/own"
    version_of dqlite | sed 's/^\([0-9]*\.[0-9]*\.[0-9]*\).*/\1/' >"$new/version"
    cp "$sources/components" "$new"

    # Debian's suite will not keep this version, so the source that the LGPL asks for goes with the library.
    cp "$sources"/package/* "$new/licenses/source"
    cp "$here"/* "$here/../scripts/debian-apt.sh" "$new/licenses/source/engine"
    [ ! -d "$linked" ] || cp -R "$linked" "$new/licenses/source"
    cat "$here/NOTICE" "$sources/components" >"$new/licenses/README"
    cp "$sources/dqlite/LICENSE" "$new/licenses/dqlite"
    cp /usr/share/common-licenses/GPL-3 "$new/licenses"
    cat "$sources/libuv/LICENSE" "$sources/libuv/LICENSE-extra" >"$new/licenses/libuv"
    cp "$sources/lz4/lib/LICENSE" "$new/licenses/lz4"
    echo "${built##*/}" >"$new/key"
    mv "$new" "$built"
fi

trap - EXIT
cmp -s "$built/key" "$folder/key" && exit
if [ -e "$folder" ] && [ ! -e "$folder/key" ] && [ -n "$(ls -A "$folder")" ]; then
    echo "$folder has other files: name an empty folder" >&2
    exit 1
fi
# A node that runs keeps the file that it has opened.
rm -rf "$folder"
mkdir -p "$(dirname "$folder")"
cp -R "$built" "$folder"
