#!/bin/sh
# Links the scheduler with the objects of the engine. The status is 3 if the engine's sources cannot be had.
#
#     build.sh PROGRAM
# shellcheck disable=SC2046 # the flags are lists of words
set -eu
tests=$(cd "$(dirname "$0")" && pwd)
here=$tests/../../engine
# shellcheck source=engine/common.sh
. "$here/common.sh"
program=$(realpath -m "$1")
sources=$(sh "$here/sources.sh")
open_cache
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
lay_out "$sources" "$work/tree"
cd "$work/tree"
sh "$here/compile.sh" all "$cache/objects"
mkdir -p quorate/schedules "${program%/*}"
cp "$tests"/*.[ch] quorate/schedules
sum <"$tests/schedules.h" >>quorate.included
for file in quorate/schedules/*.c; do
    sh "$here/compile.sh" object "$cache/objects" "$file"
done
${ENGINE_CC:-cc} -o "$program" quorate/schedules/*.o -Wl,-z,now $(cat link.flags) \
    $(nm --defined-only quorate/schedules/*.o | sed -n 's/.* T __wrap_/-Wl,--wrap=/p')
