#!/bin/sh
# Makes what install.sh copies, of what cargo has built, in target/$CARGO_PROFILE/stage: both libraries without debug information,
# which goes to symbols/ there, and, where the program is built, its manual page and completions, which it writes itself. Does nothing where that is done.
# The licences of the engine are copied there too.
#
# On Linux, the static library exports what the shared one does: its members are linked into one object in which all other
# symbols are local, so that a program may bring an SQLite, or another Rust library, of its own. cargo-c has no step for this.
set -eu

target=${TARGET_DIR:-${CARGO_TARGET_DIR:-target}}/${CARGO_PROFILE:-release}
stage=$target/stage
engine=${CARGO_TARGET_DIR:-target}/engine
shared=libquorate.so
[ ! -e "$target/libquorate.dylib" ] || shared=libquorate.dylib
if [ ! -e "$target/libquorate.a" ] || [ ! -e "$target/$shared" ]; then
    echo "$target has no libquorate.a and $shared: run make first" >&2
    exit 1
fi
# A file that cargo puts back may be older than another that was there meanwhile, so times alone do not tell.
set -- "$target/libquorate.a" "$target/$shared" "$target/quorate" "$engine/key" scripts/stage.sh
case $(uname) in
Darwin) made_of=$(stat -f '%N %i %z %m' "$@" 2>/dev/null) || true ;;
*) made_of=$(stat -c '%n %i %s %Y' "$@" 2>/dev/null) || true ;;
esac
[ "$made_of" = "$(cat "$stage/made-of" 2>/dev/null)" ] && exit 0

rm -rf "$stage"
mkdir -p "$stage"
if [ $shared = libquorate.dylib ]; then
    # macOS has no objcopy, and links no debug information into a library or a program.
    strip() { cp "$@"; }
    cp "$target/libquorate.a" "$stage"
else
    strip() { sh scripts/split-symbols.sh "$@" "$stage/symbols"; }
    mkdir "$stage/symbols"
    cp -R "$engine/licenses" "$stage"
    ${CC:-cc} -r -nostdlib -o "$stage/quorate.o" -Wl,--whole-archive "$target/libquorate.a"
    # Bitcode beside the machine code makes binutils call an LLVM plugin, which may be older than the bitcode.
    ${OBJCOPY:-objcopy} --strip-debug --keep-global-symbols=include/symbols.txt --remove-section=.llvmbc --remove-section=.llvmcmd "$stage/quorate.o"
    ${AR:-ar} rcs "$stage/libquorate.a" "$stage/quorate.o"
    rm "$stage"/*.o
fi
strip "$target/$shared" "$stage/$shared"
if [ ! -e "$target/quorate" ]; then
    :
elif "$target/quorate" --generate man >"$stage/quorate.1" 2>/dev/null; then
    strip "$target/quorate" "$stage/quorate"
    for shell in bash zsh fish; do
        "$stage/quorate" --generate "$shell" >"$stage/quorate.$shell"
    done
else
    # Only the library was built anew.
    echo "$target/quorate is of an older version and is left out; make builds it" >&2
fi
echo "$made_of" >"$stage/made-of"
