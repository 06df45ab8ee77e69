#!/bin/sh
# Runs the tests of a release against today's library, program and bindings. They show whether a program of that time still
# gets the same results, which a comparison of names and types cannot. changes/COMMIT.patch has every expectation that
# differs, with its reason.
#
#     tests/released/run.sh [--quick] last|COMMIT [c|python|go|rust]...      all languages where none is named
#
# It uses what `make debug-library` has built. --quick leaves out the tests of slow.txt, and those of Python that are
# marked as timed. Nodes run on the engine, as they do after an upgrade, or on the file that QUORATE_LIBDQLITE names.
set -eu

cd "$(dirname "$0")/../.."
root=$PWD
is_quick=false
if [ "${1:-}" = --quick ]; then
    is_quick=true
    shift
fi
released=$(tests/released/list.sh "${1:?give a released commit, or last}")
shift

of_tests='^(tests|examples|benches|ffi-tests|bindings/testing|bindings/python/tests)/|_test\.go$|/(testcluster|testdata)/|README\.md$'
# Those tests read these pages.
of_tests=$of_tests'|^docs/(backups|cluster|go-dqlite|libraries|logins|operations|python-porting|rust-porting)\.md$'
# These test private parts: the sources, how the header and the wheel are made, and internal packages of Go.
private='^benches/|^tests/(source|released)/|/test_(package|declarations|imports)\.py$|/internal/(scan|sqldriver)/.*_test\.go$'

# Fills $work with today's product and the tests of then, and enters it. Only what cargo has built is kept between runs.
prepare() {
    mkdir -p "$work/target"
    find "$work" -mindepth 1 -maxdepth 1 ! -name target -exec rm -rf {} +
    git ls-files --cached --others --exclude-standard | grep -Ev "$of_tests" |
        tar -c --ignore-failed-read --files-from - | tar -x -C "$work"
    git ls-tree -r --name-only "$released" | grep -E "$of_tests" | grep -Ev "$private" |
        xargs git archive "$released" | tar -x --touch -C "$work"
    mkdir "$work/released"
    git archive "$released" include src | tar -x -C "$work/released"
    cd "$work"
    changes=$root/tests/released/changes/$released.patch
    [ ! -e "$changes" ] || patch --quiet --force --strip 1 <"$changes"
}

use_todays_build() {
    mkdir -p "$root/target/tmp"
    ln -sf "$root/target/debug" "$root/target/engine" "$root/target/tmp" target/
}

# install_with HEADER: a prefix with the debug library.
install_with() {
    mkdir -p prefix/include prefix/lib/pkgconfig
    cp "$1" prefix/include/
    ln -s "$root/target/debug/libquorate.so" prefix/lib/libquorate.so
    ln -s libquorate.so prefix/lib/libquorate.so.0
    sed -e "s|@PREFIX@|$work/prefix|" -e "s|@LIBDIR@|$work/prefix/lib|" -e 's|@VERSION@|0|' scripts/quorate.pc.in \
        >prefix/lib/pkgconfig/quorate.pc
}

test_rust() {
    # The manifest has today's library, and what the tests of then need.
    sed -i -E '/^\[(\[(bench|example|test)\]|workspace|dev-dependencies)\]/,/^$/d' Cargo.toml
    git -C "$root" show "$released:Cargo.toml" | sed -n -E '/^\[(\[(example|test)\]|workspace|dev-dependencies)\]/,/^$/p' >>Cargo.toml
    # A test that includes a source file gets that of its release, wherever today's is.
    sed -i 's|include_str!("../../src/|include_str!("../../released/src/|' tests/*/*.rs
    ln -sf "$root/target/promtool" "$root/target/prometheus" target/
    export CARGO_TARGET_DIR="$work/target"
    engine/place.sh required
    cargo build --all-features --lib --bins --examples
    # That test requires the release's source to list all that today's SQLite has.
    cargo test --all-features --no-fail-fast --test '*' -- --skip each_name_of_sqlite_has_a_decision
}

# With the header of the release, as a program that was compiled then.
test_c() {
    use_todays_build
    install_with released/include/quorate.h
    sed -i 's/quorate_version() == QUORATE_VERSION/quorate_version() > QUORATE_VERSION/' ffi-tests/errors.c ffi-tests/random/*.h
    sed -i -e '/check-symbols/d' -e 's| include/| released/include/|g' ffi-tests/run.sh
    QUORATE_PREFIX=$work/prefix QUORATE_PROGRAM=target/debug/quorate sh ffi-tests/run.sh plain
}

test_go() {
    use_todays_build
    install_with include/quorate.h
    # Go's cache does not know what pkg-config prints, but it knows CGO_CFLAGS.
    for module in bindings/go bindings/go/replace/* bindings/go/otelquorate; do
        (cd "$module" && CGO_CFLAGS="-I$work/prefix/include" PKG_CONFIG_PATH=$work/prefix/lib/pkgconfig \
            LD_LIBRARY_PATH=$work/prefix/lib GOTOOLCHAIN=go1.27.5+auto go test -count=1 -timeout 300s ./...)
    done
}

test_python() {
    use_todays_build
    python=$root/target/python-venv/bin/python
    chosen='' marked='not real_picodata'
    if $is_quick; then
        chosen=$(awk '/^test_/ { printf "%snot %s", seen++ ? " and " : "", $1 }' "$root/tests/released/slow.txt")
        marked="$marked and not timed"
    fi
    cd bindings/python
    PYTHONPATH=$PWD/src "$python" -m pytest -q -m "$marked" -k "$chosen"
}

[ $# != 0 ] || set -- c python go rust
for language; do
    case $language in
    c | python | go | rust) work=$root/target/released/$language ;;
    *)
        echo "there is no language $language" >&2
        exit 2
        ;;
    esac
    (
        prepare
        "test_$language"
    )
    echo "ok: $language of $released"
done
