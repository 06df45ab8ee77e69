#!/bin/sh
# Builds the engine into target/engine, and links it beside each program and library that cargo builds, where a node looks first.
# Where the sources cannot be had, it says so and succeeds. Run by `make engine`.
set -eu
cd "$(dirname "$0")/.."
[ "$(uname)" = Linux ] || exit 0
target=${CARGO_TARGET_DIR:-target}
status=0
engine/build.sh "$target/engine" || status=$?
if [ $status = 3 ] && [ -e "$target/engine" ]; then
    echo "the engine was not built anew: nodes run on the one in $target/engine" >&2
elif [ $status = 3 ]; then
    echo "NO ENGINE: it was not built, so nodes run on the system's libdqlite (docs/old-servers.md)" >&2
    exit 0
elif [ $status != 0 ]; then
    exit $status
fi
for profile in debug release; do
    mkdir -p "$target/$profile/deps" "$target/$profile/examples"
    [ -L "$target/$profile/engine" ] || ln -s ../engine "$target/$profile/engine"
    for folder in deps examples; do
        [ -L "$target/$profile/$folder/engine" ] || ln -s ../../engine "$target/$profile/$folder/engine"
    done
done
