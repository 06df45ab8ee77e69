#!/bin/sh
# Applies our changes to a copy of the pinned sources. README.md has their format.
#
#     apply.sh FOLDER [CHANGE]...     all files of changes/ unless some are named
#
# All line numbers are those of the pinned file, so changes do not depend on each other.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
[ -d "${1:-}" ] || fail "usage: $0 FOLDER [CHANGE]..." 2
folder=$1
shift
[ $# != 0 ] || set -- "$here"/changes/*.change

export LC_ALL=C
# An editor may have saved a change with CRLF and a byte order mark.
clean='{ sub(/\r$/, ""); sub(/^\357\273\277/, "") }'
files=$(awk "$clean"'$1 == "file" { print $2, $3 }' "$@" | sort -u)
echo "$files" | while read -r file expected; do
    [ "$(short_sum <"$folder/$file")" = "$expected" ] ||
        fail "$(grep -l "^file $file $expected" "$@") was written for another version of $file; engine/README.md says how to upgrade"
done
echo "$files" | while read -r file expected; do
    awk -v file="$file" -v target="$folder/$file" "$clean"'
        function refuse(why) { print "the engine: " FILENAME ":" FNR ": " why >"/dev/stderr"; failed = 1; exit 1 }
        /^#/ || /^$/ { next }
        /^file / { is_mine = $2 == file; at = has_reason = 0; next }
        !is_mine { next }
        /^in / { has_reason = NF > 2; at = 0; next }
        /^at [1-9][0-9]* drop [0-9]+$/ {
            at = $2
            if ($4 && !has_reason) refuse("lines are deleted without a reason")
            for (line = at; line < at + $4; line++) {
                if (line in dropped) refuse("line " line " of " file " is also changed by " dropped[line])
                dropped[line] = FILENAME
            }
            next
        }
        /^\+/ && at { added[at] = added[at] substr($0, 2) "\n"; next }
        { refuse("not a line of a change") }
        END {
            if (failed) exit 1
            for (line = 1; (getline text <target) > 0; line++) printf "%s%s", added[line], (line in dropped) ? "" : text "\n"
            printf "%s", added[line]
        }' "$@" >"$folder/$file.new"
    mv "$folder/$file.new" "$folder/$file"
done
