#!/bin/sh
# Writes what has to be passed on with the engine, as the LGPL asks: the licences, the source of dqlite, and what we add to it.
#
#     licenses.sh FOLDER      the status is 3 if the sources cannot be had
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
sources=$(sh "$here/sources.sh")
mkdir -p "$1/source/engine"
tar -C "$here" --exclude ./sources --exclude __pycache__ -cf - . | tar -C "$1/source/engine" --no-same-owner -xf -
cp "$sources"/package/* "$1/source"
{ cat "$here/NOTICE" && pins; } >"$1/README"
cp "$sources/dqlite/LICENSE" "$1/dqlite"
cp "$here/GPL-3" "$1"
cat "$sources/libuv/LICENSE" "$sources/libuv/LICENSE-extra" >"$1/libuv"
cp "$sources/lz4/lib/LICENSE" "$1/lz4"
