#!/bin/sh
# Puts the archives that `versions` lists into a folder, each compared with its SHA-256. The status is 3 if one cannot be had.
#
#     fetch.sh FOLDER
#
# Such a folder, named in QUORATE_ENGINE_SOURCES, is all that a build without a network needs.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
. "$here/debian-mirror.sh"
[ $# = 1 ] && [ "${1#-}" = "$1" ] || fail "usage: $0 FOLDER" 2
named=${QUORATE_ENGINE_SOURCES:-}
case $named in
'' | /*) ;;
*) named=$PWD/$named ;;
esac
[ -z "$named" ] || [ -d "$named" ] || fail "QUORATE_ENGINE_SOURCES names $named, which is not a folder"
mkdir -p "$1"
folder=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

download() {
    if command -v curl >/dev/null; then
        curl --fail --silent --show-error --location --connect-timeout 15 --speed-time 30 --speed-limit 100 \
            --max-filesize 100000000 --output "$work/got" "$1"
    elif command -v wget >/dev/null; then
        wget -q -T 30 -t 1 -O "$work/got" "$1"
    else
        echo "there is neither curl nor wget" >&2
        return 1
    fi
}

from_debian() {
    mirror=$(debian_mirror)
    [ -n "$mirror" ] || { echo "apt knows no mirror of Debian; name one in DEBIAN_MIRROR" >&2 && return 1; }
    address=${mirror%/}/$1/$file
    # apt knows the proxy and the login for its mirror.
    [ -x /usr/lib/apt/apt-helper ] || { download "$address"; return; }
    /usr/lib/apt/apt-helper -o APT::Sandbox::User="$(id -un)" -o Acquire::Retries=1 download-file "$address" "$work/got" >/dev/null
}

from() {
    case $1:${CARGO_NET_OFFLINE:-} in
    /*) cp "$1" "$work/got" ;;
    *:true) echo "CARGO_NET_OFFLINE is set" >&2 && return 1 ;;
    debian:*) from_debian "${1#debian:}" ;;
    *) download "$1" ;;
    esac
}

# try PLACE: keeps the file of that place if it is the right one, and notes the reason if not.
try() {
    rm -f "$work/got"
    if ! from "$1" 2>"$work/said" </dev/null; then
        # The address of a mirror may have a password.
        echo "  $1: $(grep . "$work/said" | head -n 1 | sed 's|://[^/ ]*@|://|g')" >>"$work/tried"
        return 1
    fi
    actual=$(sum <"$work/got")
    if [ "$actual" != "$wanted" ]; then
        echo "the engine: $file from $1 is refused: its SHA-256 is $actual, and engine/versions has $wanted" >&2
        echo "  $1: has other content" >>"$work/tried"
        return 1
    fi
    cp "$work/got" "$folder/$file.$$" && mv "$folder/$file.$$" "$folder/$file" || exit 1
}

# Reads $name, $version, $file and $wanted.
fetch() {
    : >"$work/tried"
    # What the user has named is never passed over in silence.
    if [ -n "$named" ] && [ -e "$named/$file" ]; then
        try "$named/$file" || fail "cannot use what QUORATE_ENGINE_SOURCES has:
$(cat "$work/tried")
Replace or remove $named/$file."
        return
    fi
    [ -z "$named" ] || echo "  $named: has no $file" >>"$work/tried"
    for kept in "$folder/$file" "$user_cache/archives/$file"; do
        [ ! -f "$kept" ] || ! try "$kept" || return 0
    done
    echo "fetching $name $version for the engine" >&2
    # shellcheck disable=SC2013 # a place is one word
    for place in $(awk -v name="$name" '/^[a-z]/ { entry = $1 } /^ / && entry == name { print $1 }' "$here/versions"); do
        ! try "$place" || return 0
    done
    fail "cannot get $file, the source of $name $version:
$(cat "$work/tried")
Put that file (SHA-256 $wanted) into a folder, and name the folder in
QUORATE_ENGINE_SOURCES. On a machine with a network, \`engine/fetch.sh FOLDER\` fills such a folder." $UNAVAILABLE
}

pins >"$work/pins"
while read -r name version file wanted; do
    fetch
done <"$work/pins"
