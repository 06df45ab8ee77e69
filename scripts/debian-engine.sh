#!/bin/sh
# Unpacks the libdqlite of a release of Debian, with all packages that it needs, into a folder. Nothing is installed, and
# nothing is fetched if the folder has that release already.
#
#     debian-engine.sh SUITE FOLDER [ARCHITECTURE]        as in: debian-engine.sh trixie target/debian-13 arm64
#
# FOLDER/lib has the libraries with their libc and its loader, FOLDER/usr/share/doc/PACKAGE/copyright their licences, and
# FOLDER/packages.txt the name, the version and the source of each package.
#
# The packages come from the mirror that this system's apt uses for Debian, or from DEBIAN_MIRROR, and apt checks their
# signatures. The status is 3 on a system that has no apt, no such mirror, or no keys of Debian.
set -eu

if [ $# -lt 2 ]; then
    echo "usage: $0 SUITE FOLDER [ARCHITECTURE]" >&2
    exit 2
fi
unavailable() {
    echo "cannot fetch Debian's libdqlite: $1" >&2
    exit 3
}
command -v apt-get >/dev/null || unavailable "this system has no apt-get"
suite=$1 folder=$2 architecture=${3:-$(dpkg --print-architecture)}
[ "$(cat "$folder/suite.txt" 2>/dev/null)" = "$suite $architecture" ] && exit
if [ -e "$folder" ] && [ ! -e "$folder/suite.txt" ] && [ -n "$(ls -A "$folder")" ]; then
    echo "$folder has other files: name an empty folder" >&2
    exit 1
fi

keys=/usr/share/keyrings/debian-archive-keyring.gpg
[ -e $keys ] || unavailable "install the package debian-archive-keyring"
own_suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
mirror=${DEBIAN_MIRROR:-}
if [ -z "$mirror" ] && grep -qx ID=debian /etc/os-release; then
    # Other archives have a suite of this name too. Debian's own also has its updates.
    uris=$(apt-get --print-uris update)
    mirror=$(for name in "$own_suite-updates" "$own_suite"; do
        echo "$uris" | sed -n "s|^'\(.*\)/dists/$name/InRelease'.*|\1|p"
    done | head -n 1)
fi
[ -n "$mirror" ] || unavailable "apt knows no mirror of Debian; name one in DEBIAN_MIRROR"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# apt downloads as a user of its own.
chmod 755 "$work"
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/empty"
: >"$work/status"
echo "deb [arch=$architecture signed-by=$keys] $mirror $suite main" >"$work/suite.list"
apt() {
    apt-get -qq -o Dir::Etc::sourcelist="$work/suite.list" -o Dir::Etc::sourceparts="$work/empty" \
        -o Dir::State::lists="$work/lists" -o Dir::State::status="$work/status" -o Dir::Cache="$work/cache" \
        -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" -o Acquire::Languages=none \
        -o Acquire::Retries=3 -o Debug::NoLocking=true "$@" >"$work/log" 2>&1 || {
        cat "$work/log" >&2
        exit 1
    }
}
echo "fetching with apt-get, into $folder: libdqlite0 of $suite for $architecture"
apt update --error-on=any
apt install --yes --download-only --no-install-recommends libdqlite0

for package in "$work"/cache/archives/*.deb; do
    dpkg-deb --extract "$package" "$work/root"
    # shellcheck disable=SC2016 # the fields are dpkg's
    dpkg-deb --show --showformat '${Package} ${Version} ${source:Package}\n' "$package" >>"$work/root/packages.txt"
done
# Before Debian 13, some libraries are in /lib and others in /usr/lib.
libraries=$(cd "$work/root" && dirname usr/lib/*/libdqlite.so.0)
if [ -d "$work/root/lib" ]; then
    cp -a "$work/root/lib/." "$work/root/usr/lib"
    rm -r "$work/root/lib"
fi
ln -s "$libraries" "$work/root/lib"
echo "$suite $architecture" >"$work/root/suite.txt"
rm -rf "$folder"
mkdir -p "$(dirname "$folder")"
mv "$work/root" "$folder"
