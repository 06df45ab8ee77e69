#!/bin/sh
# Fetches and unpacks the sources of the engine into a new folder. Run by build.sh. The status is 3 if they cannot be had.
#
#     sources.sh FOLDER
#
# FOLDER has dqlite/, sqlite/, libuv/ and lz4/, Debian's source package of dqlite in package/, and two lists: `components`
# with the version and the origin of each, and `checksums`.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/versions"
. "$here/../scripts/debian-apt.sh"
folder=$1

command -v dpkg-source >/dev/null || unavailable "this system has no dpkg-source (the package dpkg-dev)"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# apt downloads as a user of its own.
chmod 755 "$work"
apt_prepare "$work/apt" deb-src "$(dpkg --print-architecture)" "$DQLITE_SUITE" "$SQLITE_SUITE" "$LIBRARIES_SUITE"
echo "fetching with apt-get source: dqlite ($DQLITE_SUITE), sqlite3 ($SQLITE_SUITE), libuv1 and lz4 ($LIBRARIES_SUITE)" >&2
apt update --error-on=any || unavailable "apt-get update has failed"

# fetch PACKAGE SUITE: into $work/PACKAGE. Sets $version.
fetch() {
    mkdir "$work/$1"
    (cd "$work/$1" && apt source --download-only --only-source "$1/$2") || return
    version=$(sed -n 's/^Version: //p' "$work/$1"/*.dsc | head -n 1)
}

# unpack NAME PACKAGE SUITE, with Debian's patches. apt has checked the files against the signed index.
unpack() {
    fetch "$2" "$3" || unavailable "apt-get source $2 has failed"
    dpkg-source --no-check --no-copy --extract "$work/$2"/*.dsc "$folder/$1" >/dev/null
    echo "$1 ${version%-*} Debian's source package $2 $version" >>"$folder/components"
}

mkdir "$folder" "$folder/sqlite"
unpack dqlite dqlite "$DQLITE_SUITE"
cp -R "$work/dqlite" "$folder/package"
unpack libuv libuv1 "$LIBRARIES_SUITE"
unpack lz4 lz4 "$LIBRARIES_SUITE"

host=$(rustc -vV | sed -n 's/^host: //p')
crate=$(cargo metadata --quiet --locked --format-version 1 --filter-platform "$host" --manifest-path "$here/../Cargo.toml" |
    sed -n 's|.*"manifest_path":"\([^"]*/libsqlite3-sys[^"/]*\)/Cargo.toml".*|\1|p')
[ -n "$crate" ] || { echo "cargo does not say where the crate libsqlite3-sys is" >&2; exit 1; }
cp "$crate/sqlite3/sqlite3.c" "$crate/sqlite3/sqlite3.h" "$crate/sqlite3/sqlite3ext.h" "$folder/sqlite"
origin="the crate ${crate##*/}"

# Debian's SQLite has ORDER BY and LIMIT in UPDATE and DELETE. That is an option of the parser generator, and the crate has the
# parser without it. So the parser is generated anew from Debian's grammar. The rest of Debian's SQLite is never taken: dqlite may
# not run on it.
# parser [OPTION]: prints it as an amalgamation has it.
parser() {
    (cd "$work/grammar/src" && ../lemon -q -l -T../tool/lempar.c "$@" parse.y)
    sed 's|^#include "sqliteInt.h"||' "$work/grammar/src/parse.c"
}
code() {
    sed -e 's/^SQLITE_PRIVATE //' -e 's/[[:space:]]*$//' -e '/#include/d' -e '/^\/\*\*.* parse\.c \*/d' -e '/^$/d'
}
# tables PARSER: prints its rules, its constants and its tables.
tables() {
    grep -E '::=|^#define|^ */\* *[0-9]+ \*/|^ *-?[0-9]+, */\*' "$1"
}
# limited: writes the crate's parser with the option to $work/parser.c, if Debian's grammar has the same rules.
limited() {
    mkdir "$work/grammar" &&
        tar -C "$work/grammar" --strip-components 1 -xf "$work"/sqlite3/sqlite3_*.orig.tar.* &&
        cc -o "$work/grammar/lemon" "$work/grammar/tool/lemon.c" &&
        parser >"$work/plain.c" && parser -DSQLITE_ENABLE_UPDATE_DELETE_LIMIT >"$work/parser.c" || exit
    sed -n '/Begin file parse\.c/,/End of parse\.c/p' "$folder/sqlite/sqlite3.c" >"$work/crate.c"
    [ "$(code <"$work/plain.c")" != "$(code <"$work/crate.c")" ] || return 0
    # Another version has other code for some rules, so only what the option changes is taken.
    mv "$work/parser.c" "$work/limit.c"
    sed -i 's/[[:space:]]*$//' "$work/plain.c" "$work/limit.c"
    [ "$(tables "$work/plain.c")" = "$(tables "$work/crate.c")" ] &&
        diff3 --merge "$work/crate.c" "$work/plain.c" "$work/limit.c" >"$work/parser.c"
}
if fetch sqlite3 "$SQLITE_SUITE" && limited; then
    {
        echo '#define SQLITE_ENABLE_UPDATE_DELETE_LIMIT 1'
        sed -e "/Begin file parse\.c/r $work/parser.c" -e '/Begin file parse\.c/,/End of parse\.c/d' "$crate/sqlite3/sqlite3.c"
    } >"$folder/sqlite/sqlite3.c"
    origin="$origin, with the grammar of Debian's source package sqlite3 $version"
else
    origin="$origin, without LIMIT in UPDATE and DELETE"
fi
echo "sqlite $(sed -n 's/^#define SQLITE_VERSION *"\(.*\)"/\1/p' "$folder/sqlite/sqlite3.h") $origin" >>"$folder/components"
(cd "$work" && sha256sum dqlite/* libuv1/* lz4/* && cd "$folder" && sha256sum sqlite/*) >"$folder/checksums"
