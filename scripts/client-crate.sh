#!/bin/sh
# Packs the crate quorate-client. cargo replaces its links by the files.
#
#     client-crate.sh FOLDER [--publish]    FOLDER gets quorate-client-VERSION.crate
set -eu
mkdir -p "$1"
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cargo package --quiet --package quorate-client --no-verify --allow-dirty --target-dir "$work"
cp "$work"/package/*.crate "$folder"
[ "${2:-}" != --publish ] || cargo publish --package quorate-client --target-dir "$work"
