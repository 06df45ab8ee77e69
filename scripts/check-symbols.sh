#!/bin/sh
# Compares what a shared library and a static one export with the list that is checked in.
#
#     check-symbols.sh DIRECTORY
set -eu
expected=$(mktemp)
trap 'rm -f "$expected"' EXIT

for file in "$1/libquorate.so" "$1/libquorate.a"; do
    case $file in
    # SQLite loads the shared library by these two.
    *.so) dynamic=-D entries='sqlite3_quorate_default_init sqlite3_quorate_init' ;;
    *) dynamic='' entries='' ;;
    esac
    # shellcheck disable=SC2086
    { cat include/symbols.txt && for entry in $entries; do echo "$entry"; done; } >"$expected"
    # shellcheck disable=SC2086
    if ! nm $dynamic --defined-only --extern-only "$file" | sed -n 's/^[0-9a-f]* [A-Z] //p' |
        LC_ALL=C sort | diff -u "$expected" -; then
        echo "$file does not export what include/symbols.txt lists" >&2
        exit 1
    fi
done
echo "$(wc -l <include/symbols.txt) symbols, and no other"
