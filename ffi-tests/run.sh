#!/bin/sh
# Builds the C programs from an installed prefix and runs them against a cluster of three dqlite nodes and against
# PostgreSQL servers that look like one of Picodata: plainly, under AddressSanitizer and UndefinedBehaviorSanitizer,
# under valgrind, and, those with threads, under ThreadSanitizer.
#
#     run.sh [--uninstalled] [plain|asan|valgrind|threads|compile]...      all of them where none is named
#
# With --uninstalled, the library is the unoptimised one, which pkg-config and the loader find already.
set -eu

cd "$(dirname "$0")/.."
is_installed=true
if [ "${1:-}" = --uninstalled ]; then
    is_installed=false
    shift
fi
modes=${*:-compile plain asan valgrind threads}
# ThreadSanitizer wants the library built for it, which takes a nightly compiler and would starve the nodes below. (helgrind is no
# way out: it does not know locks that are made of atomics and futexes, and calls every use of one a race.)
case " $modes " in *" threads "*) library=$(sh ffi-tests/threads-library.sh) ;; esac
work=$(mktemp -d "${TMPDIR:-/tmp}/quorate-ffi-XXXXXX")
# life.c becomes another user.
chmod 755 "$work"
nodes=
servers=
finish() {
    # The servers end when their standard input does.
    exec 3>&-
    [ -z "$servers" ] || wait "$servers" || true
    for node in $nodes; do
        kill -KILL "$node" 2>/dev/null || true
    done
    rm -rf "$work"
}
trap finish EXIT
trap 'exit 1' INT TERM

if $is_installed; then
    if [ -z "${QUORATE_PREFIX:-}" ]; then
        scripts/compile.sh "${CARGO_PROFILE:-release}"
        PREFIX=$work/prefix sh scripts/install.sh
        QUORATE_PREFIX=$work/prefix
    fi
    export PKG_CONFIG_PATH="$QUORATE_PREFIX/lib/pkgconfig" LD_LIBRARY_PATH="$QUORATE_PREFIX/lib"
    sh scripts/check-symbols.sh "$QUORATE_PREFIX/lib"
fi
cflags="$(pkg-config --cflags quorate) -Wall -Wextra -Wpedantic -Werror -g -O1 -Iffi-tests -I$work"
$is_installed || cflags="$cflags -DSTACK_KIB=256"
libs="$(pkg-config --libs quorate) -lpthread -ldl"
: "${CC:=cc}" "${CXX:=c++}"

# A loopback address that no other run has, so that the ports are free.
host=127.$((1 + $$ / 65536 % 250)).$(($$ / 256 % 256)).$((1 + $$ % 255 % 254))
start_node() {
    : >"$work/node-$1.out"
    "${QUORATE_PROGRAM:-target/${CARGO_PROFILE:-release}/quorate}" node --id "$1" --address "$host:$((9200 + $1))" --dir "$work/node-$1" \
        --network-latency 30 >"$work/node-$1.out" 2>"$work/node-$1.err" &
    nodes="$nodes $!"
    for _ in $(seq 200); do
        grep -q ready "$work/node-$1.out" && return
        sleep 0.05
    done
    cat "$work/node-$1.err" >&2
    echo "node $1 did not start within 10 s" >&2
    exit 1
}
for id in 1 2 3; do start_node $id; done
dqlite="dqlite://$host:9201/c"
export QUORATE_TEST_DIR="$work"

mkfifo "$work/commands"
python3 bindings/testing/cluster.py picodata 3 <"$work/commands" >"$work/servers.out" 2>"$work/servers.err" &
servers=$!
exec 3>"$work/commands"
for _ in $(seq 1200); do
    grep -q ready "$work/servers.out" && break
    kill -0 "$servers" 2>/dev/null || break
    sleep 0.05
done
if ! grep -q ready "$work/servers.out"; then
    cat "$work/servers.err" >&2
    echo "the PostgreSQL servers did not start within 60 s" >&2
    exit 1
fi
cluster=$(sed -n 's/^ready [a-z]*//p' "$work/servers.out")
# Rows are each server's own, so all but the program about several instances use the first alone.
first="$(echo "$cluster" | sed 's/,[^/]*//')?topology=off"
postgres="postgres$first&placeholders=question"

python3 ffi-tests/null.py include/symbols.txt include/quorate.h bindings/go/internal/capi/private.h >"$work/null_calls.h"

build() { # program, output, flags…
    program=$1 output=$2
    shift 2
    # shellcheck disable=SC2086
    "$CC" -std=c23 -D_GNU_SOURCE $cflags "$@" -o "$output" "ffi-tests/$program.c" $libs
}

run() { # name, command…
    name=$1
    shift
    if ! timeout 300 "$@" >"$work/out" 2>&1; then
        cat "$work/out"
        echo "FAILED: $name" >&2
        exit 1
    fi
    sed "s/^/    /" "$work/out"
    echo "ok: $name"
}

# The program has Debian's SQLite inside, and exports all of it.
beside() { # name, flags of the library…
    kind=$1
    shift
    # shellcheck disable=SC2086
    "$CC" -std=c23 -D_GNU_SOURCE $cflags -rdynamic -o "$work/beside" ffi-tests/beside.c \
        -Wl,--whole-archive -l:libsqlite3.a -Wl,--no-whole-archive "$@" -lm -ldl -lpthread
    for order in first last; do
        run "beside, $kind, stock dqlite $order" env QUORATE_TEST_URL="$dqlite" "$work/beside" $order
    done
}

build setup "$work/setup"
run setup env QUORATE_TEST_URL="$dqlite" "$work/setup" "$host:9201" "$host:9202" "$host:9203"

both="revoke values errors misuse bulk pickle submit pending arrow batch raw copy transaction steps null threads unload sigpipe signals fork descriptors released random"
programs=${QUORATE_PROGRAMS:-$both callbacks node app instances}

# Runs a program against each database that it is about.
on_databases() { # program, suffix of the name, command…
    program=$1 suffix=$2
    shift 2
    case $program in
    callbacks | node | app) run "$program$suffix, dqlite" env QUORATE_TEST_URL="$dqlite" "$@" ;;
    instances) run "$program$suffix, PostgreSQL" env QUORATE_TEST_URL="postgres$cluster" "$@" ;;
    # On dqlite each election ends all sessions, and the model does not know yet all that may come of it.
    random) run "$program$suffix, PostgreSQL" env QUORATE_TEST_URL="$postgres" "$@" ;;
    *)
        run "$program$suffix, dqlite" env QUORATE_TEST_URL="$dqlite" "$@"
        run "$program$suffix, PostgreSQL" env QUORATE_TEST_URL="$postgres" "$@"
        ;;
    esac
}

for mode in $modes; do
    case $mode in
    compile)
        for standard in c99 c11; do
            printf '#include <quorate.h>\n#include <quorate.h>\nint main(void) { return 0; }\n' >"$work/one.c"
            # shellcheck disable=SC2086
            "$CC" -std=$standard $cflags -c "$work/one.c" -o "$work/one.o"
        done
        printf '#include <quorate.h>\n%s\n' \
            'quorate_value made() { return quorate_make_named(QUORATE_TEXT("id"), quorate_make_blob("x", 1)); }' >"$work/one.c"
        # shellcheck disable=SC2086
        "$CXX" -std=c++23 $cflags -Wconversion -Wold-style-cast -x c++ -c "$work/one.c" -o "$work/one.o"
        for example in quickstart fruit load; do
            # shellcheck disable=SC2086
            "$CC" -std=c99 $cflags "examples/c/$example.c" -o "$work/$example" $libs
        done
        run quickstart "$work/quickstart" "$dqlite" "postgres$first"
        run "fruit, dqlite" "$work/fruit" "$dqlite"
        { echo name,n && seq 600 | sed 's|.*|fruit &,&|'; } >"$work/fruit.csv"
        run "load" "$work/load" "$dqlite" "$work/fruit.csv"
        run "fruit, PostgreSQL" "$work/fruit" "$postgres"
        # shellcheck disable=SC2046,SC2086
        "$CC" -std=c99 $cflags examples/c/quickstart.c -o "$work/quickstart-static" \
            $(pkg-config --libs quorate-static)
        run "quickstart, static" env -u LD_LIBRARY_PATH "$work/quickstart-static" "$dqlite" "postgres$first"
        # shellcheck disable=SC2046
        beside static $(pkg-config --libs quorate-static)
        # glibc warns of what looks for shared libraries at run time: names of hosts and users, and extensions.
        # shellcheck disable=SC2046,SC2086
        run "quickstart is linked statically" "$CC" -std=c99 $cflags -static examples/c/quickstart.c \
            -o "$work/quickstart-static" $(pkg-config --static --libs quorate)
        run "quickstart, static altogether" env -u LD_LIBRARY_PATH "$work/quickstart-static" "$dqlite" "postgres$first"
        ;;
    plain)
        for program in $programs; do
            build "$program" "$work/$program"
            on_databases "$program" "" "$work/$program"
        done
        if [ -z "${QUORATE_PROGRAMS:-}" ]; then
            build life "$work/life"
            run life "$work/life"
            # shellcheck disable=SC2086
            beside shared $libs
            archive=${QUORATE_PREFIX:+$QUORATE_PREFIX/lib/libquorate.a}
            # glibc warns of what looks for shared libraries at run time.
            # shellcheck disable=SC2086
            "$CC" -std=c23 -D_GNU_SOURCE $cflags -static -o "$work/static" ffi-tests/static.c "${archive:-target/debug/libquorate.a}" \
                -lpthread -lm -ldl 2>"$work/out" || { cat "$work/out" >&2 && exit 1; }
            run static "$work/static"
        fi
        ;;
    asan)
        for program in $programs; do
            build "$program" "$work/$program-asan" -fsanitize=address,undefined -fno-sanitize-recover=all
            # The known leaks of a node are told by their callers, which only the slow unwinder finds without frame pointers.
            case $program in node | app) fast=0 ;; *) fast=1 ;; esac
            # Up to GCC 13, LeakSanitizer guesses the bounds of a loaded library's thread-local block, and crashes at some
            # addresses (github.com/google/sanitizers/issues/1409).
            on_databases "$program" ", sanitizers" env ASAN_OPTIONS=fast_unwind_on_malloc=$fast:intercept_tls_get_addr=0 \
                LSAN_OPTIONS=suppressions=ffi-tests/lsan.supp:print_suppressions=0 "$work/$program-asan"
        done
        ;;
    valgrind)
        for program in $programs; do
            # libdqlite's own threads are not the library's to answer for.
            case $program in node | app) continue ;; esac
            # A forked child has lost its parent's threads, and with them what they alone knew of.
            leaks=full
            [ "$program" = fork ] && leaks=no
            [ -e "$work/$program" ] || build "$program" "$work/$program"
            # valgrind runs one thread at a time. By default a busy one can keep its turn until another's deadline has passed.
            on_databases "$program" ", valgrind" env QUORATE_TEST_VALGRIND=1 valgrind -q --error-exitcode=1 --leak-check=$leaks \
                --fair-sched=yes --show-leak-kinds=definite,indirect --errors-for-leak-kinds=definite,indirect \
                --suppressions=ffi-tests/valgrind.supp "$work/$program"
        done
        ;;
    threads)
        if [ -z "$library" ]; then
            scripts/not-run.sh "the C programs under ThreadSanitizer" "there is no nightly Rust that can build for it"
            continue
        fi
        for program in threads random; do
            # shellcheck disable=SC2086
            "$CC" -std=c23 -D_GNU_SOURCE $cflags -fsanitize=thread -c -o "$work/$program.o" "ffi-tests/$program.c"
            # shellcheck disable=SC2046,SC2086
            "$CC" -rdynamic -o "$work/$program-tsan" "$work/$program.o" $library \
                $(pkg-config --static --libs-only-l quorate | sed 's/-lquorate//')
        done
        # The sanitizer's map of memory does not go with every layout that the kernel chooses.
        on_databases threads ", ThreadSanitizer" env TSAN_OPTIONS=suppressions=ffi-tests/tsan.supp \
            setarch -R "$work/threads-tsan" quick
        on_databases random ", ThreadSanitizer" env TSAN_OPTIONS=suppressions=ffi-tests/tsan.supp \
            setarch -R "$work/random-tsan" "${QUORATE_TEST_SEED:-1}" 1000
        ;;
    *)
        echo "there is no mode $mode" >&2
        exit 2
        ;;
    esac
done
