#!/bin/sh
# Writes what the Go archive has, with the static library of `make`, into target/go-module. Run by `make go-module`.
#
#     go-module.sh [check]    `check` only says whether this machine can have one
set -eu
cd "$(dirname "$0")/.."

case $(uname -m):$(getconf GNU_LIBC_VERSION 2>/dev/null) in
x86_64:glibc*) architecture=amd64 ;;
aarch64:glibc*) architecture=arm64 ;;
*)
    echo "make go-module is for Linux with glibc, on x86-64 or arm64. Here, use make install: see bindings/go/README.md" >&2
    exit 1
    ;;
esac
[ "${1:-}" != check ] || exit 0

stage=${CARGO_TARGET_DIR:-target}/${CARGO_PROFILE:-release}/stage
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$stage/libquorate.a" "$work/libquorate_${architecture}_gnu.a"
cp -R "$stage/licenses" "$work"
archive=$(sh scripts/go-package.sh "$work" "$work")
rm -rf target/go-module
mkdir -p target/go-module
tar -C target/go-module --strip-components 1 --no-same-owner -xf "$archive"
echo "In the directory of your program, run:"
echo "go mod edit -replace 'github.com/quorate/quorate/bindings/go=$PWD/target/go-module'"
