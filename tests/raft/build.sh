#!/bin/sh
# Links the simulation with the objects of the engine.
#
#     build.sh FOLDER      FOLDER must not exist; it gets libdqlite.so.0
#
# QUORATE_TEST_VARIANT is one of those of engine/build.sh.
set -eu
simulation=$(cd "$(dirname "$0")" && pwd)
here=$simulation/../../engine
. "$here/common.sh"
sources=$(sh "$here/sources.sh")
variant=${QUORATE_TEST_VARIANT:-}
open_cache
lay_out "$sources" "$1"
# As one file, so that the cached objects of the engine stay valid.
for file in "$simulation"/*.h "$simulation"/*.c; do
    echo "#line 1 \"${file##*/}\""
    sed 's/^#include "world.h"$//' "$file"
done >"$1/quorate/simulation.c"
cd "$1"
sh "$here/compile.sh" all "$cache/objects" "$variant"
sh "$here/link.sh" libdqlite.so.0
