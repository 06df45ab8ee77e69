#!/bin/sh
# Installs the header, both libraries and their files for pkg-config and CMake under $DESTDIR$PREFIX, and, where it is built, the
# program with its manual page and completions, and the engine's licences. $LIBDIR is where libraries go, PREFIX/lib unless set.
# After `make` it only copies.
set -eu

sh scripts/stage.sh
prefix=${PREFIX:-/usr/local}
libdir=${LIBDIR:-$prefix/lib}
root=${DESTDIR:-}$prefix
libraries=${DESTDIR:-}$libdir
stage=${TARGET_DIR:-${CARGO_TARGET_DIR:-target}}/${CARGO_PROFILE:-release}/stage
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
major=$(sed -n 's/^const ABI: u32 = \(.*\);$/\1/p' build.rs)

# put MODE FILE PLACE: the `install` of macOS makes no directories.
put() {
    mkdir -p "${3%/*}"
    install -m "$1" "$2" "$3"
}

if [ -e "$stage/libquorate.dylib" ]; then
    link=libquorate.dylib soname=libquorate.$major.dylib file=libquorate.$version.dylib
    # dyld searches only where a program tells it to.
    system= search=' -Wl,-rpath,${libdir}'
else
    link=libquorate.so soname=libquorate.so.$major file=libquorate.so.$version
    system='-lutil -lrt -lpthread -lm -ldl -lc' search=
fi
put 644 include/quorate.h "$root/include/quorate.h"
put 755 "$stage/$link" "$libraries/$file"
ln -sf "$file" "$libraries/$soname"
ln -sf "$soname" "$libraries/$link"
put 644 "$stage/libquorate.a" "$libraries/libquorate.a"

filled=$(mktemp)
trap 'rm -f "$filled"' EXIT
for place in pkgconfig/quorate.pc pkgconfig/quorate-static.pc cmake/quorate/quorate-config.cmake \
    cmake/quorate/quorate-config-version.cmake; do
    # pkg-config splits its flags at each space that has no backslash.
    case $place in *.pc) spaces='/^[a-z]*=/s/ /\\ /g' ;; *) spaces= ;; esac
    # The templates for pkg-config are Linux's.
    sed -e "s|@PREFIX@|$prefix|" -e "s|@LIBDIR@|$libdir|" -e "s|@VERSION@|$version|" -e "s|@FILE@|$file|" -e "s|@SYSTEM@|$system|" \
        -e "s|-lutil.*-lc\$|$system|" -e "s|-lquorate\$|&$search|" \
        -e "$spaces" "scripts/${place##*/}.in" >"$filled"
    put 644 "$filled" "$libraries/$place"
done

if [ -e "$stage/licenses" ]; then
    rm -rf "$root/share/doc/quorate/engine"
    (cd "$stage/licenses" && find . -type f) | while read -r part; do
        put 644 "$stage/licenses/$part" "$root/share/doc/quorate/engine/$part"
    done
fi

[ -e "$stage/quorate" ] || exit 0
put 755 "$stage/quorate" "$root/bin/quorate"
put 644 "$stage/quorate.1" "$root/share/man/man1/quorate.1"
put 644 "$stage/quorate.bash" "$root/share/bash-completion/completions/quorate"
put 644 "$stage/quorate.zsh" "$root/share/zsh/site-functions/_quorate"
put 644 "$stage/quorate.fish" "$root/share/fish/vendor_completions.d/quorate.fish"
