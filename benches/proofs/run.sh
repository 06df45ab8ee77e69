#!/bin/sh
# Runs pairs.c on a PostgreSQL server of its own. The library is found by pkg-config.
set -eu

cd "$(dirname "$0")/../.."
work=$(mktemp -d "${TMPDIR:-/tmp}/quorate-bench-XXXXXX")
server=
finish() {
    # The server ends when its standard input does.
    exec 3>&-
    [ -z "$server" ] || wait "$server" || true
    rm -rf "$work"
}
trap finish EXIT
trap 'exit 1' INT TERM

# shellcheck disable=SC2046
cc -std=c23 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -o "$work/pairs" benches/proofs/pairs.c $(pkg-config --cflags --libs quorate)
mkfifo "$work/commands"
: >"$work/server.out"
python3 bindings/testing/cluster.py picodata 1 <"$work/commands" >"$work/server.out" &
server=$!
exec 3>"$work/commands"
until grep -q ready "$work/server.out"; do
    kill -0 "$server"
    sleep 0.1
done
"$work/pairs" "$(sed -n 's/^ready [a-z]*/postgres/p' "$work/server.out")"
