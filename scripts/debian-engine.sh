#!/bin/sh
# Unpacks the libdqlite of a release of Debian, with all packages that it needs, into a folder. Nothing is installed, and
# nothing is fetched if the folder has that release already.
#
#     debian-engine.sh SUITE FOLDER [ARCHITECTURE]        as in: debian-engine.sh trixie target/debian-13 arm64
#
# FOLDER/lib has the libraries with their libc and its loader, FOLDER/usr/share/doc/PACKAGE/copyright their licences, and
# FOLDER/packages.txt the name, the version and the source of each package.
#
# With DQLITE_FORK=cowsql in the environment, it fetches that fork.
#
# The status is 3 on a system that cannot fetch from Debian (debian-apt.sh).
set -eu

if [ $# -lt 2 ]; then
    echo "usage: $0 SUITE FOLDER [ARCHITECTURE]" >&2
    exit 2
fi
. "$(dirname "$0")/../engine/debian-mirror.sh"
. "$(dirname "$0")/debian-apt.sh"
command -v apt-get >/dev/null || unavailable "this system has no apt-get"
library=lib${DQLITE_FORK:-dqlite}
suite=$1 folder=$2 architecture=${3:-$(dpkg --print-architecture)}
[ "$(cat "$folder/suite.txt" 2>/dev/null)" = "$suite $architecture" ] && exit
if [ -e "$folder" ] && [ ! -e "$folder/suite.txt" ] && [ -n "$(ls -A "$folder")" ]; then
    echo "$folder has other files: name an empty folder" >&2
    exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# apt downloads as a user of its own.
chmod 755 "$work"
apt_prepare "$work" deb "$architecture" "$suite"
echo "fetching with apt-get, into $folder: ${library}0 of $suite for $architecture"
apt update --error-on=any
apt install --yes --download-only --no-install-recommends "${library}0"

for package in "$work"/cache/archives/*.deb; do
    dpkg-deb --extract "$package" "$work/root"
    # shellcheck disable=SC2016 # the fields are dpkg's
    dpkg-deb --show --showformat '${Package} ${Version} ${source:Package}\n' "$package" >>"$work/root/packages.txt"
done
# Before Debian 13, some libraries are in /lib and others in /usr/lib.
libraries=$(cd "$work/root" && dirname usr/lib/*/"$library.so.0")
if [ -d "$work/root/lib" ]; then
    cp -a "$work/root/lib/." "$work/root/usr/lib"
    rm -r "$work/root/lib"
fi
ln -s "$libraries" "$work/root/lib"
echo "$suite $architecture" >"$work/root/suite.txt"
rm -rf "$folder"
mkdir -p "$(dirname "$folder")"
mv "$work/root" "$folder"
