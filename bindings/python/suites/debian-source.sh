#!/bin/sh
# debian-source.sh PACKAGE FOLDER: downloads the upstream archive of a package of Debian 13 into the folder.
set -eu
. "$(dirname "$0")/../../../engine/debian-mirror.sh"
. "$(dirname "$0")/../../../scripts/debian-apt.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# apt downloads as a user of its own.
chmod 755 "$work"
apt_prepare "$work/apt" deb-src "$(dpkg --print-architecture)" trixie
apt update
(cd "$work" && apt source --download-only "$1")
cp "$work"/*.orig.tar.gz "$2"
