#!/bin/sh
# Links the objects that compile.sh has made in the current folder. The name of the file says into what:
#
#     link.sh libquorate-engine.a     one object, whose only global symbols are quorate_engine_*
#     link.sh libquorate-engine.so    the same functions in a shared library, for the sanitizers and coverage
#     link.sh libdqlite.so.0          a shared library with the names of dqlite, SQLite and libuv, for the tests of those
#
# ENGINE_LD, ENGINE_OBJCOPY and ENGINE_AR are the binutils of the compiler's target, and those that it names unless set.
# shellcheck disable=SC2086,SC2046 # the tools, their flags and the files are lists of words
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
cc=${ENGINE_CC:-cc}
shared() {
    $cc -shared -Wl,--version-script="$here/exports.map" -Wl,-Bsymbolic -Wl,--gc-sections -Wl,-z,defs -Wl,-z,now "$@"
}
if [ "${1##*/}" = libdqlite.so.0 ]; then
    shared -o "$1" $(cat link.flags)
    exit
fi

ld=${ENGINE_LD:-$($cc -print-prog-name=ld)}
objcopy=${ENGINE_OBJCOPY:-$($cc -print-prog-name=objcopy)}
ar=${ENGINE_AR:-$($cc -print-prog-name=ar)}
for tool in "${ld%% *}" "$objcopy" "$ar"; do
    command -v "$tool" >/dev/null || fail "its build needs the program $tool; install binutils"
done
unfit() {
    fail "$1 has failed; for another processor, name its binutils in ENGINE_LD, ENGINE_OBJCOPY and ENGINE_AR"
}
flags=$(tr ' ' '\n' <link.flags)
$ld -r -o engine.o $(echo "$flags" | sed -n '/\.o$/p; s/^-Wl,--wrap=/--wrap=/p') || unfit "$ld"
sed -n 's/^[a-z].*/& quorate_engine_&/p' "$here/exports" >renamed
"$objcopy" --redefine-syms=renamed engine.o || unfit "$objcopy"
case $1 in
*.a)
    "$objcopy" --wildcard --keep-global-symbol='quorate_engine_*' engine.o
    "$ar" rcsD "$1" engine.o
    ;;
*) shared -o "$1" -Wl,-soname,"${1##*/}" engine.o $(echo "$flags" | sed '/\.o$/d; /^-Wl,--wrap=/d') ;;
esac
