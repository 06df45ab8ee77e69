#!/bin/sh
# Removes what install.sh has installed under $DESTDIR$PREFIX and $DESTDIR$LIBDIR.
set -eu

prefix=${PREFIX:-/usr/local}
root=${DESTDIR:-}$prefix
libraries=${DESTDIR:-}${LIBDIR:-$prefix/lib}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
major=$(sed -n 's/^const ABI: u32 = \(.*\);$/\1/p' build.rs)

rm -f "$root/include/quorate.h" "$libraries/libquorate.so" "$libraries/libquorate.so.$major" \
    "$libraries/libquorate.so.$version" "$libraries/libquorate.dylib" "$libraries/libquorate.$major.dylib" \
    "$libraries/libquorate.$version.dylib" "$libraries/cmake/quorate/quorate-config.cmake" \
    "$libraries/cmake/quorate/quorate-config-version.cmake" "$libraries/libquorate.a" "$libraries/pkgconfig/quorate.pc" \
    "$libraries/pkgconfig/quorate-static.pc" "$root/bin/quorate" "$root/share/man/man1/quorate.1" \
    "$root/share/bash-completion/completions/quorate" "$root/share/zsh/site-functions/_quorate" \
    "$root/share/fish/vendor_completions.d/quorate.fish"
[ ! -d "$libraries/cmake/quorate" ] || rmdir "$libraries/cmake/quorate"
folder=$root/share/doc/quorate
rm -rf "$folder/engine"
[ ! -d "$folder" ] || [ -n "$(ls -A "$folder")" ] || rmdir "$folder"
