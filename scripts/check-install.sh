#!/bin/sh
# Installs what is built into a directory of its own, looks whether it is all there, and whether uninstall.sh leaves nothing.
set -eu
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work" "$work.build" "$work.log"' EXIT
export PREFIX=/opt/quorate LIBDIR=/opt/quorate/lib64 DESTDIR="$work"
sh scripts/install.sh
installed=$work$PREFIX
"$installed/bin/quorate" --version >/dev/null
for file in include/quorate.h lib64/libquorate.a lib64/libquorate.so lib64/pkgconfig/quorate.pc lib64/pkgconfig/quorate-static.pc \
    share/man/man1/quorate.1 share/bash-completion/completions/quorate share/zsh/site-functions/_quorate \
    share/fish/vendor_completions.d/quorate.fish share/doc/quorate/engine/dqlite; do
    [ -s "$installed/$file" ] || {
        echo "make install has not installed $file" >&2
        exit 1
    }
done

# The program, the shared library and the static one each run a node on the engine, wherever they are.
wanted=$(sed -n 's/^sqlite \([^ ]*\) .*/\1/p' target/engine/components)
# runs_engine NAME COMMAND...
runs_engine() {
    name=$1
    shift
    found=$("$@" "dqlite://$work.build/$name/main?node_process=caller" </dev/null | tail -n 1)
    [ "$found" = "$wanted" ] || {
        echo "the $name of make install runs SQLite \"$found\", and the engine has $wanted" >&2
        exit 1
    }
}
mkdir "$work.build"
"${CC:-cc}" -rdynamic -I"$installed/include" -o "$work.build/with-shared" ffi-tests/sqlite_version.c -L"$installed/lib64" -lquorate
"${CC:-cc}" -rdynamic -I"$installed/include" -o "$work.build/with-static" ffi-tests/sqlite_version.c \
    "$installed/lib64/libquorate.a" -lpthread -lm -ldl
# shellcheck disable=SC2016
runs_engine program sh -c '"$0" sql --format csv "$1" "SELECT sqlite_version()"' "$installed/bin/quorate"
runs_engine shared-library env LD_LIBRARY_PATH="$installed/lib64" "$work.build/with-shared"
runs_engine static-library "$work.build/with-static"
rm -r "$work.build"
flags=$(PKG_CONFIG_PATH=$installed/lib64/pkgconfig pkg-config --libs quorate)
[ "$flags" = "-L$LIBDIR -lquorate " ] || [ "$flags" = "-L$LIBDIR -lquorate" ] || {
    echo "pkg-config says $flags" >&2
    exit 1
}

DESTDIR=$work.build PREFIX='/a b' LIBDIR='/a b/lib' sh scripts/install.sh
PKG_CONFIG_PATH="$work.build/a b/lib/pkgconfig" pkg-config --cflags quorate | xargs printf '%s\n' | grep -x -e '-I/a b/include'
rm -r "$work.build"

# CMake finds both libraries, also where DESTDIR has moved them, and refuses a version that is not there.
configure() {
    cmake -S ffi-tests/cmake -B "$work.build" -Dquorate_DIR="$installed/lib64/cmake/quorate" -DWANTED="$1" >"$work.log" 2>&1
}
if ! { configure 0.1 && cmake --build "$work.build" >"$work.log" 2>&1; }; then
    cat "$work.log" >&2
    exit 1
fi
"$work.build/shared"
rm "$installed"/lib64/libquorate.so.*
"$work.build/static"
sh scripts/install.sh
if configure 0.999; then
    echo "CMake takes the library for version 0.999" >&2
    exit 1
fi

sh scripts/uninstall.sh
left=$(find "$work" ! -type d)
[ -z "$left" ] || {
    printf 'make uninstall leaves\n%s\n' "$left" >&2
    exit 1
}
echo "installed, and removed again"
