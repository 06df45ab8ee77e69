#!/bin/sh
# Generates sqlite3.c and sqlite3.h in the current folder, which has SQLite's source tree. Run by sources.sh.
#
# A published amalgamation lacks ORDER BY and LIMIT in UPDATE and DELETE, which is an option of the parser generator. This runs SQLite's
# own generators, as `make sqlite3.c` does, but needs no make, and works in a folder with a space in its name.
set -eu
for tool in autosetup/jimsh0 tool/lemon tool/mkkeywordhash tool/mksourceid; do
    "${HOST_CC:-cc}" -w -DHAVE_REALPATH -o "${tool#*/}" "$tool.c"
done
cp tool/lempar.c src/parse.y ext/fts5/fts5parse.y .
./lemon -DSQLITE_ENABLE_UPDATE_DELETE_LIMIT parse.y
./lemon fts5parse.y
./mkkeywordhash >keywordhash.h
cat parse.h src/vdbe.c | ./jimsh0 tool/mkopcodeh.tcl >opcodes.h
./jimsh0 tool/mkopcodec.tcl opcodes.h >opcodes.c
for script in tool/mkctimec tool/mkpragmatab ext/fts5/tool/mkfts5c; do
    ./jimsh0 "$script.tcl" >/dev/null
done
./jimsh0 tool/mksqlite3h.tcl . -o sqlite3.h

mkdir tsrc
for folder in src ext/fts3 ext/icu ext/rtree ext/session ext/rbu .; do
    cp "$folder"/*.[ch] tsrc
done
cp ext/misc/stmt.c ext/fts5/fts5.h tsrc
./jimsh0 tool/mksqlite3c.tcl --linemacros=0
