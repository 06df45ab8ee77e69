#!/bin/sh
# Builds a release that has an engine, unless that is done, and prints its folder. The folder has the program `quorate` and
# `libquorate.so`, both unoptimised, `engine/`, and the Python package in `python/`.
#
#     build.sh COMMIT FOLDER      into FOLDER/COMMIT
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
released=$("$root/tests/released/list.sh" "$1")
if ! "$root/tests/released/list.sh" engine | grep -qx "$1"; then
    echo "$1 is not a release that has an engine" >&2
    exit 1
fi
mkdir -p "$2"
builds=$(cd "$2" && pwd)
work=$builds/building

# unpack COMMIT FOLDER. The files get the present time, or cargo would keep what it has built of another release.
unpack() {
    mkdir -p "$2"
    git -C "$root" archive "$1" | tar -x --touch -C "$2"
}

# The first engine takes whatever Debian's testing has on the day. The next release pins the versions that it was tested with.
pin_sources() {
    unpack "$("$root/tests/released/list.sh" engine | grep -x -B 1 "$released" | head -n 1)" "$work/next"
    PINNED_SOURCES=$(sh "$work/next/engine/sources.sh")
    export PINNED_SOURCES PINS="$work/next/engine/versions"
    cat >engine/sources.sh <<'END'
set -eu
cp -R "$PINNED_SOURCES" "$1"
grep '^[a-z]' "$PINS" | tee "$1/checksums" >"$1/components"
END
}

build() {
    rm -rf "$work"
    unpack "$released" "$work/source"
    cd "$work/source"
    grep -q '^tree ' engine/versions || pin_sources
    sh engine/build.sh "$work/result/engine"
    # With one profile, the releases share their compiled dependencies.
    QUORATE_ENGINE=system CARGO_TARGET_DIR=$builds/cargo cargo build --locked --all-features --lib --bin quorate \
        --config profile.dev.debug=false --config profile.dev.incremental=false --config profile.dev.package.ring.opt-level=3
    cp "$builds/cargo/debug/quorate" "$builds/cargo/debug/libquorate.so" "$work/result"
    cp -R bindings/python/src "$work/result/python"
    mv "$work/result" "$builds/$released"
    rm -rf "$work"
}

exec 8>"$builds/lock"
flock 8
[ -d "$builds/$released" ] || build >&2
echo "$builds/$released"
