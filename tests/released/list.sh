#!/bin/sh
# Prints commits of releases.txt, the last first. Fails if one of them is not in this clone.
#
#     list.sh all|last|engine|COMMIT      `engine` selects the releases that have one
set -eu
cd "$(dirname "$0")"

fail() {
    echo "$1" >&2
    exit 1
}

wanted=${1:?give all, last, engine or a commit}
commits=$(tac releases.txt | awk -v wanted="$wanted" '
    /^[^#]/ && (wanted == "all" || wanted == "last" && !seen++ || wanted == $5 || wanted == $1 "") { print $1 }')
[ -n "$commits" ] || fail "$wanted is not a commit of tests/released/releases.txt"
is_shallow=$(git rev-parse --is-shallow-repository) || fail "the releases are read from the history, so this needs a git clone"
for commit in $commits; do
    git cat-file -e "$commit^{commit}" 2>/dev/null && continue
    [ "$is_shallow" = true ] || fail "the released commit $commit is not in this clone"
    fail "this clone is shallow, and lacks the released commit $commit: run git fetch --unshallow, or check out with fetch-depth: 0"
done
echo "$commits"
