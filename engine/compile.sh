#!/bin/sh
# Compiles and links the engine in the current folder, which has the sources and, in quorate/, our C files. Run by build.sh.
# The sources' own build systems would need autotools and CMake, and take longer to configure than this takes to compile.
#
#     compile.sh OBJECTS          OBJECTS keeps each object under a hash of its inputs, with a hash of itself
#     compile.sh OBJECTS FILE     one file, for xargs
#
# All paths that the compiler sees are relative, so the library is the same in whichever folder it is built.
# shellcheck disable=SC2086,SC2046 # the compiler, its flags and the files are lists of words
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
objects=$1
cc=${ENGINE_CC:-cc}

# Those of Debian 12's SQLite, which the first releases ran on. tests/nodes/engine.rs compares them with the system's.
SQLITE_OPTIONS='ALLOW_ROWID_IN_VIEW ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS3 ENABLE_FTS3_PARENTHESIS
    ENABLE_FTS3_TOKENIZER ENABLE_FTS4 ENABLE_FTS5 ENABLE_LOAD_EXTENSION ENABLE_MATH_FUNCTIONS ENABLE_PREUPDATE_HOOK ENABLE_RTREE
    ENABLE_SESSION ENABLE_STMTVTAB ENABLE_UNLOCK_NOTIFY LIKE_DOESNT_MATCH_BLOBS MAX_DEFAULT_PAGE_SIZE=32768 MAX_SCHEMA_RETRY=25
    MAX_VARIABLE_NUMBER=250000 SECURE_DELETE SOUNDEX THREADSAFE=1 USE_URI'
SQLITE_SYSTEM='FDATASYNC GMTIME_R ISNAN LOCALTIME_R MALLOC_H MALLOC_USABLE_SIZE STDINT_H STRCHRNUL USLEEP'
# zig defines NDEBUG when it optimises, and dqlite relies on its assertions.
DQLITE_FLAGS='-std=c11 -UNDEBUG -fvisibility=hidden -DRAFT_API= -DHAVE_LINUX_AIO_ABI_H -DLZ4_AVAILABLE -DLZ4_ENABLED
    -Isqlite -Ilibuv/include -Ilz4/lib'
LIBUV_UNIX='async core dl fs getaddrinfo getnameinfo linux loop loop-watcher pipe poll process procfs-exepath proctitle
    random-devurandom random-getrandom random-sysctl-linux signal stream tcp thread tty udp'

if [ $# = 2 ]; then
    file=$2 part=${2%%/*}
    case $part in
    sqlite) flags="-w $(printf ' -DSQLITE_%s' $SQLITE_OPTIONS) $(printf ' -DHAVE_%s' $SQLITE_SYSTEM)" ;;
    dqlite) flags="-Werror=implicit-function-declaration -include quorate/hooks.h $DQLITE_FLAGS" ;;
    quorate) flags="-Wall -Wextra -iquote quorate -iquote quorate/readers -isystem dqlite $DQLITE_FLAGS" ;;
    libuv) flags='-w -std=gnu11 -Ilibuv/include -Ilibuv/src' ;;
    lz4) flags=-w ;;
    esac
    object=$objects/$({ echo "$file $flags" && cat common.flags compiler "$part.included" "$file"; } | short_sum).o
    if [ ! -e "$object" ] || [ ! -e "$object.sum" ] || [ "$(sha256sum <"$object")" != "$(cat "$object.sum")" ]; then
        [ "$part" != sqlite ] || echo "compiling the engine, once, which takes about two minutes" >&2
        $cc $(cat common.flags) $flags -c -o "$file.o" "$file" || exit 255
        sha256sum <"$file.o" >"$object.sum"
        mv "$file.o" "$object"
    fi
    ln -s "$object" "$file.o"
    exit
fi

{ echo "${cc##*/}" && $cc --version && $cc -dM -E -x c /dev/null | sort; } >compiler
branches=
! grep -q ' __x86_64__ ' compiler || branches=-fcf-protection
! grep -q ' __aarch64__ ' compiler || branches=-mbranch-protection=standard
echo -O2 -fPIC -fno-strict-aliasing -fno-semantic-interposition -ffunction-sections -fdata-sections -D_GNU_SOURCE \
    -D_FILE_OFFSET_BITS=64 -fstack-protector-strong -fstack-clash-protection $branches -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 \
    >common.flags

# included PART FOLDER...: what the files of a part can include.
included() {
    part=$1
    shift
    find "$@" -name '*.h' -o -name lz4.c | sort | xargs sha256sum >"$part.included"
}
included sqlite sqlite
included libuv libuv
included lz4 lz4
included dqlite dqlite quorate/hooks.h sqlite libuv lz4
included quorate quorate dqlite sqlite libuv lz4

# SQLite is first because it takes longer than all the others. dqlite's own Makefile lists the files of its library.
files="sqlite/sqlite3.c
    $(sed -n '/^basic_dqlite_sources *=/,/[^\\]$/p; /^libraft_la_SOURCES *=/,/[^\\]$/p' dqlite/Makefile.am |
        grep -o 'src/[^ ]*\.c' | sed 's|^|dqlite/|')
    $(echo libuv/src/*.c) $(printf ' libuv/src/unix/%s.c' $LIBUV_UNIX)
    $(printf ' lz4/lib/%s.c' lz4 lz4frame lz4hc xxhash) $(echo quorate/*.c quorate/*/*.c)"
mkdir -p "$objects"
echo $files | xargs -n 1 -P "${NUM_JOBS:-$(nproc)}" sh "$here/compile.sh" "$objects"

# Each __wrap_NAME of our files gets the calls of NAME from all other objects.
# The library has a name of its own, so that a program that also links the system's libdqlite gets that one.
$cc -shared -s -o libdqlite.so.0 $(printf ' %s.o' $files) -Wl,-soname,libquorate-engine.so.0 -Wl,--version-script=exports.map \
    -Wl,-Bsymbolic -Wl,--gc-sections -Wl,-z,defs -Wl,-z,relro -Wl,-z,now \
    $(cat quorate/*.o quorate/*/*.o | grep -ao '__wrap_[A-Za-z0-9_]*' | sort -u | sed 's/__wrap_/-Wl,--wrap=/') -lpthread -ldl -lrt -lm
