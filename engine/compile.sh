#!/bin/sh
# Compiles the engine in the current folder, which has the sources and, in quorate/, our C files. Run by build.sh.
# The sources' own build systems would need autotools and CMake, and take longer to configure than this takes to compile.
#
#     compile.sh all OBJECTS [VARIANT]        makes the objects, and link.flags, which links them
#     compile.sh object OBJECTS FILE          makes FILE.o, after the above
#     compile.sh commands                     prints the command for each file
#
# OBJECTS keeps each object under a hash of its inputs, with a hash of itself. build.sh lists the variants.
# All paths that the compiler sees are relative, so the library is the same in whichever folder it is built.
# shellcheck disable=SC2086,SC2046 # the compiler, its flags and the files are lists of words
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/common.sh"
objects=${2:-}
cc=${ENGINE_CC:-cc}

# Those of Debian 12's SQLite, on which stored schemas may depend. tests/nodes/engine.rs compares them with the system's.
SQLITE_OPTIONS='ALLOW_ROWID_IN_VIEW ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS3 ENABLE_FTS3_PARENTHESIS
    ENABLE_FTS3_TOKENIZER ENABLE_FTS4 ENABLE_FTS5 ENABLE_LOAD_EXTENSION ENABLE_MATH_FUNCTIONS ENABLE_PREUPDATE_HOOK ENABLE_RTREE
    ENABLE_SESSION ENABLE_STMTVTAB ENABLE_UNLOCK_NOTIFY ENABLE_UPDATE_DELETE_LIMIT LIKE_DOESNT_MATCH_BLOBS MAX_DEFAULT_PAGE_SIZE=32768
    MAX_SCHEMA_RETRY=25 MAX_VARIABLE_NUMBER=250000 SECURE_DELETE SOUNDEX THREADSAFE=1 USE_URI'
SQLITE_SYSTEM='FDATASYNC GMTIME_R ISNAN LOCALTIME_R MALLOC_H MALLOC_USABLE_SIZE STDINT_H STRCHRNUL USLEEP'
# Some versions of gcc give these two for SQLite's own lines, and clang does not know them.
SQLITE_WARNINGS='-Wno-stringop-overread -Wno-return-local-addr -Wno-unknown-warning-option'
# zig defines NDEBUG when it optimises, and dqlite relies on its assertions.
DQLITE_FLAGS='-std=c11 -UNDEBUG -fvisibility=hidden -DRAFT_API= -DHAVE_LINUX_AIO_ABI_H -DLZ4_AVAILABLE -DLZ4_ENABLED
    -Isqlite -Ilibuv/include -Ilz4/lib'
LIBUV_UNIX='async core dl fs getaddrinfo getnameinfo linux loop loop-watcher pipe poll process procfs-exepath proctitle
    random-devurandom random-getrandom random-sysctl-linux signal stream tcp thread tty udp'

# Prints the flags of one file. The parts that we hardly change have only their lines in the debug information.
flags_of() {
    case $1 in
    sqlite/*) echo -g1 $SQLITE_WARNINGS $(printf ' -DSQLITE_%s' $SQLITE_OPTIONS) $(printf ' -DHAVE_%s' $SQLITE_SYSTEM) ;;
    dqlite/test/*) echo -O0 -g1 -w -Idqlite $DQLITE_FLAGS ;;
    dqlite/*) echo -g -Wall -Wextra $([ ! -e quorate ] || echo -include quorate/hooks.h) $DQLITE_FLAGS ;;
    quorate/*) echo -g -Wall -Wextra -iquote quorate -isystem dqlite $DQLITE_FLAGS ;;
    # Its destructors would destroy the locks of the pool at the exit of a program, under a node that still runs.
    libuv/*) echo -g1 -Ddestructor=unused -std=gnu11 -Ilibuv/include -Ilibuv/src ;;
    # SSE2 lacks the multiplication of XXH32, so its vectorised loop is the slower one.
    lz4/lib/xxhash.c) echo -g1 -fno-tree-vectorize ;;
    lz4/*) echo -g1 ;;
    esac
}

if [ "$1" = object ]; then
    file=$3 part=${3%%/*}
    flags="$(cat common.flags) $(flags_of "$file")"
    # Our files that need the private types of this one.
    parts=$(sed -n 's|^#include "[./]*\(quorate/.*\.inc\)"$|\1|p' "$file")
    object=$objects/$({ echo "$file $flags" && cat compiler "$part.included" "$file" $parts; } | short_sum).o
    # An object that had warnings is kept only for the builds that allow them.
    strict=-Werror
    [ "${ENGINE_WARNINGS:-}" = error ] || strict=
    if [ ! -e "$object" ] || [ ! -e "$object.sum" ] || [ "$(sha256sum <"$object")" != "$(cat "$object.sum")" ] ||
        { [ -n "$strict" ] && [ -s "$object.log" ]; }; then
        [ "$part" != sqlite ] || echo "compiling the engine, once, which takes about two minutes" >&2
        # The second folder has zig's headers (scripts/packages.sh).
        $cc $flags $strict "-ffile-prefix-map=$PWD=." "-ffile-prefix-map=${here%/*}/target/packages-tools=tools" \
            -c -o "$file.o" "$file" 2>"$object.log" || { cat "$object.log" >&2 && exit 255; }
        cat "$object.log" >&2
        sha256sum <"$file.o" >"$object.sum"
        mv "$file.o" "$object"
    fi
    ln -s "$object" "$file.o"
    exit
fi

macros=$($cc -dM -E -x c /dev/null | sort)
case $macros in
*' __x86_64__ '*) branches=-fcf-protection ;;
*' __aarch64__ '*) branches=-mbranch-protection=standard ;;
*) branches= ;;
esac
case ${3:-} in
# Beside AddressSanitizer, gcc's UBSan writes to no file of reports. So it traps, and the other reports that with the line.
address) instrument='-O1 -fno-omit-frame-pointer -fsanitize=address,undefined -fsanitize-undefined-trap-on-error' ;;
thread) instrument='-O1 -fsanitize=thread -Wno-tsan' ;;
# The counters are mapped from their file, so those of a node that is killed count too.
coverage) instrument='-O1 -fprofile-instr-generate -fcoverage-mapping -mllvm -runtime-counter-relocation -Qunused-arguments' ;;
*) instrument= ;;
esac
common="-fPIC -fno-strict-aliasing -fno-semantic-interposition -ffunction-sections -fdata-sections -D_GNU_SOURCE
    -D_FILE_OFFSET_BITS=64 -fstack-protector-strong -fstack-clash-protection $branches -fasynchronous-unwind-tables
    -Werror=implicit-function-declaration -U_FORTIFY_SOURCE ${instrument:--O2 -D_FORTIFY_SOURCE=2}"

# Debian's musl-gcc sees none of the system's headers. Those of the kernel are the same for each C library.
if ! $cc -E -include linux/futex.h -x c /dev/null >/dev/null 2>&1; then
    machine=$($cc -dumpmachine)
    asm=/usr/include/${machine%%-*}-linux-gnu/asm
    [ -d "$asm" ] || fail "$cc finds no headers of the kernel; install linux-headers on Alpine, or linux-libc-dev on Debian"
    mkdir -p kernel
    ln -sf /usr/include/linux /usr/include/asm-generic "$asm" kernel
    common="$common -idirafter kernel"
fi

own=$([ ! -e quorate ] || find quorate/ -name '*.c' | sort)
# SQLite is first because it takes longer than all the others. dqlite's own Makefile lists the files of its library.
files="sqlite/sqlite3.c
    $(sed -n '/^basic_dqlite_sources *=/,/[^\\]$/p; /^libraft_la_SOURCES *=/,/[^\\]$/p' dqlite/Makefile.am |
        grep -o 'src/[^ ]*\.c' | sed 's|^|dqlite/|')
    $(echo libuv/src/*.c) $(printf ' libuv/src/unix/%s.c' $LIBUV_UNIX)
    $(printf ' lz4/lib/%s.c' lz4 lz4frame lz4hc xxhash) $own"

if [ "$1" = commands ]; then
    for file in $files; do
        echo $cc $common $(flags_of "$file") -c "$file"
    done
    exit
fi

{ echo "${cc##*/}" && $cc --version && echo "$macros"; } >compiler
echo $common >common.flags

# included PART FOLDER...: what the files of a part can include.
included() {
    part=$1
    shift
    find "$@" -path dqlite/test -prune -o \( -name '*.h' -o -name lz4.c \) -print | sort | xargs sha256sum >"$part.included"
}
included sqlite sqlite
included libuv libuv
included lz4 lz4
included dqlite dqlite ${own:+quorate/hooks.h quorate/storage/spill.h quorate/requests/nameless.h} sqlite libuv lz4
included quorate ${own:+quorate} dqlite sqlite libuv lz4

mkdir -p "$objects"
echo $files | xargs -n 1 -P "${NUM_JOBS:-$(nproc)}" sh "$here/compile.sh" object "$objects"

# Each __wrap_NAME of our files gets the calls of NAME from all other objects.
wrapped=$(for file in $own; do cat "$file.o"; done | grep -ao '__wrap_[A-Za-z0-9_]*' | sort -u | sed 's/__wrap_/-Wl,--wrap=/')
echo $instrument $(printf ' %s.o' $files) $wrapped -lpthread -ldl -lrt -lm >link.flags
