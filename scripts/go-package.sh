#!/bin/sh
# Packs the Go packages together with static libraries, so that a program that uses them needs no Rust.
#
#     go-package.sh LIBRARIES OUTPUT
#
# The directory LIBRARIES has a libquorate_ARCHITECTURE_LIBC.a for each platform, such as libquorate_amd64_gnu.a, and for
# macOS a libquorate_darwin_ARCHITECTURE.a. The licences of the engine are in LIBRARIES/licenses.
#
# On other platforms the packed module asks pkg-config, as the one in the repository does.
#
# Each module in replace/ is packed a second time, at the top, with a private copy of our packages. Go ignores the replace lines
# of a dependency, so a program would otherwise need one for our module too.
set -eu
cd "$(dirname "$0")/.."

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
name=quorate-go-$version
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/$name" "$2"
tar -C bindings/go --exclude='*_test.go' --exclude=testdata --exclude='*.sh' --exclude=./compat --exclude=./libraries \
    --exclude=./internal/examples --exclude=./internal/readme --exclude=./internal/testcluster -c . | tar -x -C "$work/$name"
cp LICENSE-* "$work/$name"
# `go mod vendor` copies the files whose names begin with LICENSE, and no folders.
(cd "$1/licenses" && tail -n +1 README dqlite GPL-3 libuv lz4) >"$work/$name/LICENSE-ENGINE"
tar -C "$1/licenses" --owner=0 --group=0 --sort=name -czf "$work/$name/LICENSE-ENGINE-source.tar.gz" source

capi=$work/$name/internal/capi
platforms=
# Go's cache does not look into a library, so a program would keep the earlier one.
checksum=$(cat "$1"/libquorate_*.a | sha256sum | cut -c 1-64)
# link SYSTEM ARCHITECTURE FLAGS
link() {
    platforms="$platforms \&\& !($1 \&\& $2)"
    cat >"$capi/link_$1_$2.go" <<END
package capi

// #cgo CFLAGS: -I\${SRCDIR}
// #cgo LDFLAGS:$3
import "C"

// Libraries is the SHA-256 of the static libraries.
const Libraries = "$checksum"
END
}
for architecture in amd64 arm64; do
    if [ -e "$1/libquorate_darwin_$architecture.a" ]; then
        cp "$1/libquorate_darwin_$architecture.a" "$capi"
        link darwin "$architecture" " \${SRCDIR}/libquorate_darwin_$architecture.a"
    fi
    libraries=
    for library in "$1"/libquorate_"$architecture"_*.a; do
        [ -e "$library" ] || continue
        cp "$library" "$capi"
        libraries="$libraries \${SRCDIR}/${library##*/}"
    done
    [ -z "$libraries" ] || link linux "$architecture" "$libraries -lutil -lrt -lpthread -lm -ldl"
done
sed -i "s/^\/\/go:build \(.*\)/\/\/go:build \1$platforms/" "$capi/link.go" "$capi/link_static.go"

# The functions of the library for musl have names of their own, so that the linker takes the library of the right libc.
{
    echo '#include <stdint.h>'
    echo '#if defined __linux__ && !defined __GLIBC__'
    sed 's/^quorate_\(.*\)/#pragma redefine_extname quorate_\1 quorate_musl_\1/' include/symbols.txt
    echo '#endif'
    cat include/quorate.h
} >"$capi/quorate.h"

ours=github.com/quorate/quorate/bindings/go
mv "$work/$name" "$work/packages"
cp -al "$work/packages" "$work/$name"
for module in "$work"/packages/replace/*; do
    alone=$work/$name/${module##*/}
    copy=$alone/internal/quorate
    # The libraries are in the archive once, as hard links. sed replaces a file, and so leaves its other names as they are.
    cp -al "$module" "$alone"
    mkdir -p "$alone/internal"
    cp -al "$work/packages" "$copy"
    find "$copy" -mindepth 2 -name go.mod -printf '%h\0' | xargs -0 rm -rf
    rm -r "$copy/replace" "$copy/go.mod" "$copy/README.md"
    mv "$copy"/LICENSE-* "$alone"
    path=$(sed -n 's/^module //p' "$alone/go.mod")
    sed -i "\|$ours |d" "$alone/go.mod"
    # One program may have several copies. Each has its own names in C and in database/sql.
    own=$(printf %s "${module##*/}" | tr -c 'a-z' _)
    find "$alone" \( -name '*.go' -o -name '*.[ch]' \) ! -name quorate.h -exec sed -i \
        -e "s|\"$ours/|\"$path/internal/quorate/|" -e "s/\bquorateGo/quorateGo_${own}_/g" -e "s/\bqg_/qg_${own}_/g" \
        -e "s/sql.Register(\"quorate\"/sql.Register(\"quorate-in-$own\"/" -e "s/\"quorate-app-/\"quorate-in-$own-app-/" {} +
done

tar -C "$work" --owner=0 --group=0 --sort=name -czf "$2/$name.tar.gz" "$name"
echo "$2/$name.tar.gz"
