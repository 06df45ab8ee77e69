# shellcheck shell=sh
# Sourced by the scripts of this folder, which have set $here to it.

# The order of files is part of the engine's bytes.
export LC_ALL=C
umask 022

fail() {
    echo "the engine: $1" >&2
    exit "${2:-1}"
}

# The status of a script that cannot get the sources. No other failure has it.
UNAVAILABLE=3

# Prints the name, the version, the archive and the SHA-256 of each source.
pins() {
    awk '/^[a-z]/ && NF == 4 { print $1, $2, $3, $4 }' "$here/versions"
}

# pinned NAME FIELD: one field of an entry.
pinned() {
    awk -v name="$1" -v field="$2" '/^[a-z]/ && $1 == name { print $field }' "$here/versions"
}

sum() {
    sha256sum | cut -c 1-64
}

short_sum() {
    sha256sum | cut -c 1-16
}

# Prints the name and the SHA-256 of each file in a folder.
sums_in() {
    (cd "$1" && find . ! -type d -print0 | sort -z | xargs -0 -r sha256sum)
}

variant=
user_cache=${XDG_CACHE_HOME:-${HOME:-/nonexistent}/.cache}/quorate/engine

# Sets $cache to a folder that can be written.
find_cache() {
    cache=${QUORATE_ENGINE_CACHE:-$user_cache}
    if ! { mkdir -p "$cache" 2>/dev/null && [ -w "$cache" ]; }; then
        [ -z "${QUORATE_ENGINE_CACHE:-}" ] || fail "cannot write to $cache, which QUORATE_ENGINE_CACHE names"
        cache=$here/../target/engine-cache
        mkdir -p "$cache"
    fi
}

# Sets $cache, and keeps other builds out of it until this script ends. Each $variant has its own, so it holds up no other.
open_cache() {
    find_cache
    cache=$(cd "$cache" && pwd)${variant:+/$variant}
    mkdir -p "$cache"
    exec 9>"$cache/lock"
    flock 9
}

# lay_out SOURCES FOLDER [VARIANT]: makes the folder in which compile.sh runs.
lay_out() {
    cp -R "$1" "$2"
    chmod -R u+w "$2"
    [ "${3:-}" != upstream ] || return 0
    sh "$here/apply.sh" "$2"
    cp -R "$here/src" "$2/quorate"
}
