#!/bin/sh
# Packs the crates and Python's sdist into a folder. All but quorate-client have the sources of the engine.
set -eu
mkdir -p "$1"
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
root=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

sh scripts/crate.sh "$folder"
sh scripts/client-crate.sh "$folder"
cd bindings/python
env -u QUORATE_LIBRARY "$root/target/wheel-tools/bin/python" -m build --sdist --outdir "$folder" . >"$work/log" 2>&1 ||
    { cat "$work/log" >&2; exit 1; }
