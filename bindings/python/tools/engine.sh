#!/bin/sh
# Puts Debian's libdqlite into a folder, as the wheel has it: the libraries, their version, and their licences. Run by wheel.sh.
#
#     engine.sh FOLDER ARCHITECTURE        such as amd64; the status is 3 on a system that cannot fetch Debian's packages
#
# It is that of Debian 12, whose glibc most systems have. The libraries that it needs get names of their own, so that neither
# they nor the system's take the other's place in a process: Python has a libsqlite3.so.0 too.
set -eu

root=$(cd "$(dirname "$0")/../../.." && pwd)
folder=$1
debian=$root/target/wheel-engine-$2
patchelf=$root/target/wheel-tools/bin/patchelf
sh "$root/scripts/debian-engine.sh" bookworm "$debian" "$2" >&2

needed="libraft.so.2 libuv.so.1 libsqlite3.so.0 liblz4.so.1"
packages="libdqlite0 libraft2 libuv1 libsqlite3-0 liblz4-1"
own() { echo "${1%%.so*}-quorate.so${1#*.so}"; }

mkdir -p "$folder/licenses"
cp -L "$debian/lib/libdqlite.so.0" "$folder"
for name in $needed; do
    cp -L "$debian/lib/$name" "$folder/$(own "$name")"
    "$patchelf" --set-soname "$(own "$name")" "$folder/$(own "$name")"
done
for library in "$folder"/*.so.*; do
    for name in $needed; do
        "$patchelf" --replace-needed "$name" "$(own "$name")" "$library"
    done
    # shellcheck disable=SC2016 # for the dynamic linker
    "$patchelf" --set-rpath '$ORIGIN' "$library"
done
sed -n 's/^libdqlite0 \([0-9.]*\).*/\1/p' "$debian/packages.txt" >"$folder/version"

{
    echo "These libraries are from Debian 12's binary packages. Only their names and search paths were changed, with patchelf."
    echo "\`apt-get source SOURCE=VERSION\` fetches their sources on Debian 12. QUORATE_LIBDQLITE names another libdqlite to use."
    printf '\nPACKAGE VERSION SOURCE\n'
} >"$folder/licenses/README"
for package in $packages; do
    grep "^$package " "$debian/packages.txt" >>"$folder/licenses/README"
    cp -L "$debian/usr/share/doc/$package/copyright" "$folder/licenses/$package"
done
# Debian's files refer to these texts. The LGPL is a supplement to the GPL.
for name in GPL-3 $(grep -oh 'common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' "$folder"/licenses/lib* | cut -d/ -f2 | sort -u); do
    cp -L "/usr/share/common-licenses/$name" "$folder/licenses"
done
