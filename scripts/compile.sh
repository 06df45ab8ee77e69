#!/bin/sh
# Has cargo compile both libraries and the CLI, with one of the optimised profiles of Cargo.toml.
#
#     compile.sh release          quick to build
#     compile.sh dist [TARGET]    with LTO. A TARGET is one of cargo-zigbuild; that for musl gets no CLI.
set -eu
cd "$(dirname "$0")/.."

if [ "$1" = release ]; then
    echo "compiling the libraries and the CLI, which first takes about six minutes on two cores" >&2
    exec cargo build --release --lib --bin quorate
fi

target=${2:-}
compile() {
    "cargo${target:+-zigbuild}" rustc --profile dist ${target:+--target "$target"} "$@"
}
echo "compiling with LTO${target:+ for $target}, which takes about twenty minutes on two cores" >&2
types=cdylib,staticlib
case $target in
*-musl) types=staticlib ;;
# The CLI is first, since its build writes libraries without LTO under the same names.
*) compile --bin quorate ;;
esac
# cargo leaves out LTO if an rlib is among the crate types, as in Cargo.toml.
compile --lib --crate-type "$types" --no-default-features --features sqlite-store

# One run of rustc has made both libraries. With LTO, Rust's standard library is no member of its own in the static one.
members=$(${AR:-ar} t "${CARGO_TARGET_DIR:-target}/${target%%.*}/dist/libquorate.a")
if echo "$members" | grep -q '^std-'; then
    echo "the libraries were built without LTO: unset CARGO_PROFILE_DIST_LTO, and check cargo's configuration" >&2
    exit 1
fi
