#!/bin/sh
# Prints the commit of the last release. Fails if this clone lacks it.
set -eu
cd "$(dirname "$0")"

fail() {
    echo "$1" >&2
    exit 1
}

commit=$(tail -n 1 releases.txt | cut -d ' ' -f 1)
is_shallow=$(git rev-parse --is-shallow-repository) || fail "the release is read from the history, so this needs a git clone"
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    [ "$is_shallow" = true ] || fail "the released commit $commit is not in this clone"
    fail "this clone is shallow, and lacks the released commit $commit: run git fetch --unshallow, or check out with fetch-depth: 0"
fi
echo "$commit"
