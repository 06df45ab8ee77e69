#!/bin/sh
# Builds the engine into target/engine, and links it beside each program and library that cargo builds, where a node looks first.
#
#     place.sh required [COMMAND]...    for packages and installations: fails without the sources
#     place.sh wanted [COMMAND]...      for the demonstration and the tests: says so loudly, and succeeds
#
# The command runs meanwhile, since SQLite is one file and keeps only one processor busy.
# With ENGINE=system there is no engine, and nodes run on the system's libdqlite.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
cd "$here/.."
need=$1
shift
[ $# != 0 ] || set -- true
[ "$(uname)" = Linux ] || exec "$@"
target=${CARGO_TARGET_DIR:-target}
for profile in debug release dist; do
    mkdir -p "$target/$profile/deps" "$target/$profile/examples"
    [ -L "$target/$profile/engine" ] || ln -s ../engine "$target/$profile/engine"
    for folder in deps examples; do
        [ -L "$target/$profile/$folder/engine" ] || ln -s ../../engine "$target/$profile/$folder/engine"
    done
done

if [ "${ENGINE:-}" != system ]; then
    status=0
    if [ "$1" = true ]; then
        engine/build.sh "$target/engine" || status=$?
    elif sh engine/sources.sh >/dev/null; then
        # Ctrl-C reaches both sides of a pipe, and no job in the background.
        { engine/build.sh "$target/engine" >&2 && echo built; } | {
            "$@" </dev/null || status=$?
            [ "$(cat)" = built ] || fail "it is not built, for a reason that stands above; make engine shows only that"
            exit $status
        }
        exit
    else
        status=$?
    fi
    [ $status = $UNAVAILABLE ] || exit $status
    [ "$need" = wanted ] ||
        fail "it is not built. To go on without it, on the system's libdqlite (docs/old-servers.md), give make ENGINE=system."
fi
# One of an earlier commit may not fit this library.
rm -rf "$target/engine"
"$@"
cat >&2 <<END
****************************************************************************************************
NO ENGINE: dqlite $(pinned dqlite 2) with quorate's patches is not built. Nodes run on the system's libdqlite.
Debian 12's is 1.11.1, which can lose acknowledged writes (docs/old-servers.md).
****************************************************************************************************
END
