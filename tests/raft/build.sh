#!/bin/sh
# Links the simulation with the objects of the engine. The status is 3 if the engine's sources cannot be had.
#
#     build.sh FOLDER      FOLDER must not exist; it gets libdqlite.so.0
set -eu
simulation=$(cd "$(dirname "$0")" && pwd)
here=$simulation/../../engine
. "$here/common.sh"
sources=$(sh "$here/sources.sh")
open_cache
cp -R "$sources" "$1"
chmod -R u+w "$1"
sh "$here/change.sh" apply "$1"
cp -R "$here/src" "$1/quorate"
cp "$here/exports.map" "$1"
# As one file, so that the cached objects of the engine stay valid.
for file in "$simulation"/*.h "$simulation"/*.c; do
    echo "#line 1 \"${file##*/}\""
    sed 's/^#include "world.h"$//' "$file"
done >"$1/quorate/simulation.c"
cd "$1"
sh "$here/compile.sh" "$cache/objects"
