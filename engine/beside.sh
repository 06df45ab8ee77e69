#!/bin/sh
# Builds the engine into target/engine while a command runs.
#
#     beside.sh COMMAND...
#
# SQLite is one file and keeps only one processor busy, and cargo would begin it late. build.rs then waits for this build, in the cache.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
cd "$here/.."
[ "$(uname)" = Linux ] || exec "$@"
sh engine/sources.sh >/dev/null
status=0
# Ctrl-C reaches both sides of a pipe, and no job in the background.
{ engine/build.sh "${CARGO_TARGET_DIR:-target}/engine" >&2 && echo built; } | {
    "$@" </dev/null || status=$?
    [ "$(cat)" = built ] || fail "it is not built, for a reason that stands above; make engine shows only that"
    exit $status
}
