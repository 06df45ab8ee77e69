# shellcheck shell=sh
# Sourced, after engine/debian-mirror.sh, by the scripts that fetch from other suites of Debian than the system's. apt gets a state of its
# own, so nothing of the system changes and no root is needed.
#
# The packages come from the mirror that this system's apt uses for Debian, or from DEBIAN_MIRROR, and apt checks their signatures.
# The script ends with the status 3 on a system that has no apt, no such mirror, or no keys of Debian.

unavailable() {
    echo "cannot fetch from Debian: $1" >&2
    exit 3
}

# apt_prepare FOLDER deb|deb-src ARCHITECTURE SUITE...
apt_prepare() {
    command -v apt-get >/dev/null || unavailable "this system has no apt-get"
    keys=/usr/share/keyrings/debian-archive-keyring.gpg
    [ -e $keys ] || unavailable "install the package debian-archive-keyring"
    mirror=$(debian_mirror)
    [ -n "$mirror" ] || unavailable "apt knows no mirror of Debian; name one in DEBIAN_MIRROR"

    apt_state=$1 apt_kind=$2 apt_architecture=$3
    shift 3
    mkdir -p "$apt_state/lists/partial" "$apt_state/cache/archives/partial" "$apt_state/empty"
    : >"$apt_state/status"
    for name in "$@"; do
        echo "$apt_kind [arch=$apt_architecture signed-by=$keys] $mirror $name main"
    done | sort -u >"$apt_state/suite.list"
}

# apt ARGUMENT...: apt-get with that state. Prints only if it fails.
apt() {
    apt-get -qq -o Dir::Etc::sourcelist="$apt_state/suite.list" -o Dir::Etc::sourceparts="$apt_state/empty" \
        -o Dir::State::lists="$apt_state/lists" -o Dir::State::status="$apt_state/status" -o Dir::Cache="$apt_state/cache" \
        -o APT::Architecture="$apt_architecture" -o APT::Architectures="$apt_architecture" -o Acquire::Languages=none \
        -o Acquire::Retries=3 -o Debug::NoLocking=true "$@" >"$apt_state/log" 2>&1 || {
        cat "$apt_state/log" >&2
        return 1
    }
}
