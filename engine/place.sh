#!/bin/sh
# Builds the engine into target/engine, and links it beside each program and library that cargo builds, where a node looks first.
#
#     place.sh required    for packages and installations: fails without the sources
#     place.sh wanted      for the demonstration and the tests: says so loudly, and succeeds
#
# With ENGINE=system there is none, and nodes run on the system's libdqlite.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
cd "$here/.."
[ "$(uname)" = Linux ] || exit 0
target=${CARGO_TARGET_DIR:-target}
for profile in debug release; do
    mkdir -p "$target/$profile/deps" "$target/$profile/examples"
    [ -L "$target/$profile/engine" ] || ln -s ../engine "$target/$profile/engine"
    for folder in deps examples; do
        [ -L "$target/$profile/$folder/engine" ] || ln -s ../../engine "$target/$profile/$folder/engine"
    done
done

if [ "${ENGINE:-}" != system ]; then
    status=0
    engine/build.sh "$target/engine" || status=$?
    [ $status = $UNAVAILABLE ] || exit $status
    [ "$1" = wanted ] ||
        fail "it is not built. To go on without it, on the system's libdqlite (docs/old-servers.md), give make ENGINE=system."
fi
# One of an earlier commit may not fit this library.
rm -rf "$target/engine"
cat >&2 <<END
****************************************************************************************************
NO ENGINE: dqlite $(pinned dqlite 2) with quorate's patches is not built. Nodes run on the system's libdqlite.
Debian 12's is 1.11.1, which can lose acknowledged writes (docs/old-servers.md).
****************************************************************************************************
END
