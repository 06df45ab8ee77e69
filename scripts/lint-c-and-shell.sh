#!/bin/sh
# Checks each C file with clang-format, those of the engine with clang's static analyser, and each shell script with shellcheck.
# older-files.txt has the exceptions.
set -eu
cd "$(dirname "$0")/.."
root=$PWD

# checked CHECK PATTERN...: prints the files, also those that git does not know yet.
checked() {
    older=$(sed -n "s/^$1 //p" scripts/older-files.txt)
    shift
    git ls-files --cached --others --exclude-standard -- "$@" | grep -vxF "$older"
}
sed -n 's/^[a-z]* //p' scripts/older-files.txt | xargs ls >/dev/null
checked shellcheck '*.sh' .ci/run | xargs -d '\n' shellcheck --external-sources --source-path=engine
# cbindgen writes the headers, and quorate-client has only links.
checked format '*.[ch]' '*.inc' ':!include' ':!bindings/go/internal/capi/private.h' ':!quorate-client' | xargs -d '\n' clang-format-19 --dry-run --Werror

here=$root/engine
# shellcheck source=engine/common.sh
. "$here/common.sh"
sources=$(sh engine/sources.sh)
files=$(checked analyser 'engine/src/*.c' 'tests/engine/*.c' 'tests/raft/*.c' 'tests/schedules/*.c' | sed "s|^|$root/|")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
lay_out "$sources" "$work/tree"
cd "$work/tree"
flags=$(ENGINE_CC=cc sh "$here/compile.sh" commands | sed -n 's|^cc \(.*\) -c quorate/node.c$|\1|p')
# The number of paths of the analyser's shallow mode, with the inlining of its deep one.
flags="$flags -fno-caret-diagnostics -Xclang -analyzer-config -Xclang max-nodes=75000"
# shellcheck disable=SC2086 # a list of words
echo "$files" | xargs -d '\n' -I {} -P "$(nproc)" clang-tidy-19 --quiet {} -- $flags
# Our .inc files are parts of dqlite's vfs.c.
# shellcheck disable=SC2086 # a list of words
clang-tidy-19 --quiet --config-file="$root/.clang-tidy" --header-filter='\.inc$' --line-filter='[{"name": ".inc"}]' dqlite/src/vfs.c -- \
    $flags -include quorate/hooks.h -Xclang -analyzer-opt-analyze-headers
