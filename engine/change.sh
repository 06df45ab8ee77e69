#!/bin/sh
# Our changes to the pinned sources, which are the files changes/NAME.change. README.md has their format.
#
#     change.sh open NAME FOLDER     makes FOLDER: the sources, with that change alone if it exists
#     change.sh save NAME FOLDER     writes the change from what FOLDER has now
#     change.sh apply FOLDER         applies all changes to a copy of the sources
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"

# apply FOLDER CHANGE...: all line numbers are those of the pinned file, so changes do not depend on each other.
apply() {
    folder=$1
    shift
    [ -e "$1" ] || return 0
    files=$(awk '$1 == "file" { print $2, $3 }' "$@" | sort -u)
    echo "$files" | while read -r file expected; do
        [ "$(short_sum <"$folder/$file")" = "$expected" ] ||
            fail "$(grep -l "^file $file $expected" "$@") was written for another version of $file; open it with that one, and redo it"
    done || exit
    echo "$files" | while read -r file expected; do
        awk -v file="$file" -v target="$folder/$file" '
            function refuse(why) { print "the engine: " FILENAME ":" FNR ": " why >"/dev/stderr"; failed = 1; exit 1 }
            /^#/ || /^$/ { next }
            /^file / { is_mine = $2 == file; at = 0; next }
            !is_mine { next }
            /^at [1-9][0-9]* drop [0-9]+$/ {
                at = $2
                for (line = at; line < at + ($4 ? $4 : 1); line++) {
                    if (line in owner) refuse("line " line " of " file " is also changed by " owner[line])
                    owner[line] = FILENAME
                    if ($4) dropped[line] = 1
                }
                next
            }
            /^\+/ && at { added[at] = added[at] substr($0, 2) "\n"; next }
            { refuse("not a line of a change") }
            END {
                if (failed) exit 1
                for (line = 1; (getline text <target) > 0; line++) printf "%s%s", added[line], (line in dropped) ? "" : text "\n"
                printf "%s", added[line]
            }' "$@" >"$folder/$file.new" || exit
        mv "$folder/$file.new" "$folder/$file"
    done
}

# Prints a change with our lines, and only the numbers of those that they replace.
record() {
    [ "$(cd "$sources" && find . -type f | sort)" = "$(cd "$1" && find . -type f ! -path ./.opened | sort)" ] ||
        fail "$1 has other files than the sources; a new file belongs in engine/src"
    (cd "$sources" && find . -type f | sort | cut -c 3-) | while read -r file; do
        ! cmp -s "$sources/$file" "$1/$file" || continue
        printf '\nfile %s %s\n' "$file" "$(short_sum <"$sources/$file")"
        diff -U0 "$sources/$file" "$1/$file" | awk '
            NR <= 2 { next }
            /^@@/ { count = split(substr($2, 2), old, ",") == 2 ? old[2] : 1; print "at", old[1] + (count == 0), "drop", count }
            /^\+/'
    done
}

case $#:${2:-} in
3: | 3:*[!a-z0-9-]*) fail "the name of a change has only small letters, digits and hyphens" 2 ;;
esac
case ${1:-}:$# in
apply:2) apply "$2" "$here"/changes/*.change ;;
open:3)
    [ ! -e "$3" ] || fail "$3 exists; name a new folder"
    sources=$(sh "$here/sources.sh")
    mkdir -p "$(dirname "$3")"
    cp -R "$sources" "$3"
    apply "$3" "$here/changes/$2.change"
    echo "$2" >"$3/.opened"
    ;;
save:3)
    [ -f "$3/.opened" ] || fail "$3 is no folder that \`$0 open\` has made"
    [ "$(cat "$3/.opened")" = "$2" ] || fail "$3 was opened for the change $(cat "$3/.opened"); save it under that name"
    sources=$(sh "$here/sources.sh")
    change=$here/changes/$2.change
    lines=$(record "$3")
    [ -n "$lines" ] || fail "$3 does not differ from the sources"
    reason=$(grep '^#' "$change" 2>/dev/null || true)
    mkdir -p "$here/changes"
    printf '%s\n%s\n' "$reason" "$lines" >"$change"
    [ -n "$reason" ] || echo "begin $change with its reason, in lines with #, and give it a row in the table of patches" >&2
    ;;
*) fail "usage: $0 open NAME FOLDER | save NAME FOLDER | apply FOLDER" 2 ;;
esac
