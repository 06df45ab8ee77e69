#!/bin/sh
# Builds the last release, unless that is done, and prints its folder. The folder has the program `quorate` and `libquorate.so`,
# both unoptimised, `engine/`, and the Python package in `python/`. It is in target/released, or in RELEASE_BUILDS.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
released=$("$root/tests/released/last.sh")
builds=${RELEASE_BUILDS:-$root/target/released}
mkdir -p "$builds"
builds=$(cd "$builds" && pwd)
work=$builds/building

build() {
    rm -rf "$work"
    mkdir -p "$work/source"
    git -C "$root" archive "$released" | tar -x -C "$work/source"
    cd "$work/source"
    sh engine/build.sh "$work/result/engine"
    QUORATE_ENGINE=system CARGO_TARGET_DIR=$work/cargo cargo build --locked --all-features --lib --bin quorate \
        --config profile.dev.debug=false --config profile.dev.incremental=false --config profile.dev.package.ring.opt-level=3
    cp "$work/cargo/debug/quorate" "$work/cargo/debug/libquorate.so" "$work/result"
    cp -R bindings/python/src "$work/result/python"
    mv "$work/result" "$builds/$released"
    rm -rf "$work"
}

exec 8>"$builds/lock"
flock 8
[ -d "$builds/$released" ] || build >&2
echo "$builds/$released"
