#!/bin/sh
# Packs the crate with the sources of the engine, so that it builds without a network.
#
#     crate.sh FOLDER [--publish]    FOLDER gets quorate-VERSION.crate
set -eu
mkdir -p "$1"
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
sources=$(sh engine/sources.sh)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/crate"
# cargo reads the tests and the benchmarks that the manifest names, although it leaves them out.
{ cargo package --quiet --list --allow-dirty && find benches tests -name target -prune -o \( -name '*.rs' -o -path tests/common/Cargo.toml \) -print; } |
    while read -r file; do
        [ ! -e "$file" ] || echo "$file"
    done | tar -cf - -T - | tar -C "$work/crate" --no-same-owner -xf -
# It also reads each member of the workspace.
cp -RP quorate-client "$work/crate"
cp -R "$sources" "$work/crate/engine/sources"

cd "$work/crate"
cargo package --quiet --no-verify --target-dir "$work/target" 2>"$work/log" || { cat "$work/log" >&2; exit 1; }
cp "$work"/target/package/*.crate "$folder"
[ "${2:-}" != --publish ] || cargo publish --target-dir "$work/target"
