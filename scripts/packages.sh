#!/bin/sh
# Builds what a release publishes, into target/packages: the Go packages with static libraries, a wheel for each architecture,
# its debug symbols, the crate and the sdist. Run by `make packages`.
#
#     packages.sh [TARGET]...    such as x86_64-unknown-linux-musl; the four of Linux and the two of macOS unless named
#
# zig compiles the C sources and links, for every target on any machine, and against glibc 2.28, the oldest that the engine
# can use.
# For macOS it brings the headers and the list of libSystem, which is all that the library links.
set -eu
cd "$(dirname "$0")/.."

PATH=$PWD/target/packages-tools/bin:$PATH
sh scripts/source-packages.sh target/packages
llvm=$(rustc --print sysroot)/lib/rustlib/$(rustc -vV | sed -n 's/^host: //p')/bin
export LIST_ARCHIVE="$llvm/llvm-ar" OBJCOPY="$llvm/llvm-objcopy" ENGINE_OBJCOPY="$llvm/llvm-objcopy"
export ENGINE_LD="$llvm/rust-lld -flavor gnu" ENGINE_AR="$llvm/llvm-ar"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
# The oldest macOS that Go supports.
export MACOSX_DEPLOYMENT_TARGET="${MACOSX_DEPLOYMENT_TARGET:-12.0}"
libraries=$(mktemp -d)
trap 'rm -rf "$libraries"' EXIT
cp -R target/engine/licenses "$libraries"
sed 's/^quorate_\(.*\)/quorate_\1 quorate_musl_\1/' include/symbols.txt >"$libraries/musl"

for_macos() {
    built=target/$target/dist
    scripts/compile.sh dist "$target"
    cp "$built/libquorate.dylib" "$libraries"
    # No linker here joins objects of macOS into one, so the symbols that are not of the interface get names of their own.
    "$llvm/llvm-nm" --no-llvm-bc --defined-only --extern-only --just-symbol-name "$built/libquorate.a" 2>/dev/null |
        sed -n '/^_quorate_/!s/^_.*[^:]$/& _private_quorate&/p' | sort -u >"$libraries/private"
    "$llvm/llvm-objcopy" --strip-debug --redefine-syms="$libraries/private" "$built/libquorate.a" \
        "$libraries/libquorate_darwin_$architecture.a"

    oldest=$("$llvm/llvm-objdump" --macho --private-headers "$built/quorate" | sed -n 's/^ *minos //p')
    [ "$architecture" = amd64 ] || machine=arm64
    sh bindings/python/tools/wheel.sh "$libraries/libquorate.dylib" "$built/quorate" "macosx-$oldest-$machine"
}

[ $# -gt 0 ] || set -- x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu x86_64-unknown-linux-musl aarch64-unknown-linux-musl \
    x86_64-apple-darwin aarch64-apple-darwin
for target in "$@"; do
    machine=${target%%-*}
    libc=${target##*-}
    case $machine in
    x86_64) architecture=amd64 ;;
    aarch64) architecture=arm64 ;;
    esac
    if [ "$libc" = darwin ]; then
        for_macos
        continue
    fi
    rename=
    unwinder=
    zig_target=$target.2.28
    if [ "$libc" = musl ]; then
        rename=--redefine-syms=$libraries/musl
        # Whatever compiler links the program: that of Debian's musl-tools has one for glibc alone.
        unwinder=$(rustc --print target-libdir --target "$target")/self-contained/libunwind.a
        zig_target=$target
    fi
    scripts/compile.sh dist "$zig_target"
    built=target/$target/dist

    # As scripts/stage.sh does it with the tools of the system, which know its own architecture alone.
    # shellcheck disable=SC2086 # a file, or none
    "$llvm/rust-lld" -flavor gnu -r --whole-archive "$built/libquorate.a" $unwinder -o "$libraries/quorate.o"
    "$llvm/llvm-objcopy" --strip-debug --keep-global-symbols=include/symbols.txt "$libraries/quorate.o"
    # shellcheck disable=SC2086 # an option, or none
    "$llvm/llvm-objcopy" $rename "$libraries/quorate.o"
    "$llvm/llvm-ar" rcs "$libraries/libquorate_${architecture}_$libc.a" "$libraries/quorate.o"

    if [ "$libc" = gnu ]; then
        symbols=quorate-symbols-$version-linux-$machine
        sh scripts/split-symbols.sh "$built/libquorate.so" "$libraries/libquorate.so" "$libraries/$symbols"
        sh scripts/split-symbols.sh "$built/quorate" "$libraries/quorate" "$libraries/$symbols"
        tar -C "$libraries" --owner=0 --group=0 --sort=name -cJf "target/packages/$symbols.tar.xz" "$symbols"
        sh bindings/python/tools/wheel.sh "$libraries/libquorate.so" "$libraries/quorate" "linux-$machine"
        rm -r "$libraries/quorate" "${libraries:?}/$symbols"
    fi
done
rm -f "$libraries"/*.o
sh scripts/go-package.sh "$libraries" target/packages
sh scripts/list-packages.sh target/packages
