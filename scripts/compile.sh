#!/bin/sh
# Has cargo compile both libraries and the CLI, with one of the optimised profiles of Cargo.toml.
#
#     compile.sh release          quick to build
#     compile.sh dist [TARGET]    with LTO. A TARGET is one of cargo-zigbuild; that for musl gets no CLI.
#
# LIST_ARCHIVE is an `ar` that reads the target's libraries.
set -eu
cd "$(dirname "$0")/.."

if [ "$1" = release ]; then
    [ -e "${CARGO_TARGET_DIR:-target}/release/quorate" ] ||
        echo "compiling the libraries and the CLI, which takes about eight minutes on two cores" >&2
    exec cargo build --release --lib --bin quorate
fi

target=${2:-}
folder=${CARGO_TARGET_DIR:-target}
built=${target%%.*}/dist
compile() {
    "cargo${target:+-zigbuild}" rustc --profile dist ${target:+--target "$target"} "$@"
}
echo "compiling with LTO${target:+ for $target}, which first takes about half an hour on two cores" >&2
types=cdylib,staticlib
case $target in
*-musl) types=staticlib ;;
*)
    # In a folder of its own, since this build also writes libraries without LTO, under the same names.
    compile --bin quorate --target-dir "$folder/dist-cli"
    mkdir -p "$folder/$built"
    ln -f "$folder/dist-cli/$built/quorate" "$folder/$built/quorate"
    ;;
esac
# cargo leaves out LTO if an rlib is among the crate types, as in Cargo.toml.
compile --lib --crate-type "$types" --no-default-features --features sqlite-store

# One run of rustc has made both libraries. With LTO, Rust's standard library is no member of its own in the static one.
members=$("${LIST_ARCHIVE:-ar}" t "$folder/$built/libquorate.a")
if echo "$members" | grep -q '^std-'; then
    echo "the libraries were built without LTO: unset CARGO_PROFILE_DIST_LTO, and check cargo's configuration" >&2
    exit 1
fi
