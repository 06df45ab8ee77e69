#!/bin/sh
# Runs the tests of the last release against today's library, program and bindings. They show whether a program of that
# time still gets the same results, which a comparison of names and types cannot. changes.patch has every expectation
# that differs, with its reason.
#
#     tests/released/run.sh [rust|c|go|python]...      all of them where none is named
#
# Nodes run on the engine, as they do after an upgrade, or on the file that QUORATE_LIBDQLITE names.
set -eu

cd "$(dirname "$0")/../.."
root=$PWD
released=4169360e
git cat-file -e "$released^{commit}" 2>/dev/null || {
    echo "the released commit $released is not in this clone; fetch the whole history" >&2
    exit 1
}

# A tree with today's product and the tests of then. Only what cargo has built is kept between runs.
work=$root/target/released
mkdir -p "$work"
find "$work" -mindepth 1 -maxdepth 1 ! -name target -exec rm -rf {} +
of_tests='^(tests|examples|benches|ffi-tests|bindings/testing|bindings/python/tests)/|_test\.go$|/(testcluster|testdata)/|README\.md$'
# Those tests read these pages.
of_tests=$of_tests'|^docs/(logins|operations)\.md$'
# These test private parts: the sources, how the header and the wheel are made, and internal packages of Go.
private='^benches/|^tests/(source|released)/|/test_(package|declarations)\.py$|/internal/(scan|sqldriver)/.*_test\.go$'
git ls-files | grep -Ev "$of_tests" | xargs cp --preserve=timestamps --parents --target-directory "$work"
git ls-tree -r --name-only "$released" | grep -E "$of_tests" | grep -Ev "$private" |
    xargs git archive "$released" | tar -x --touch -C "$work"
mkdir "$work/released"
git archive "$released" include | tar -x -C "$work/released"
cd "$work"
patch --quiet --strip 1 <"$root/tests/released/changes.patch"
# The manifest has today's library, and what the tests of then need.
sed -i -E '/^\[(\[(bench|example|test)\]|workspace|dev-dependencies)\]/,/^$/d' Cargo.toml
git -C "$root" show "$released:Cargo.toml" | sed -n -E '/^\[(\[(example|test)\]|workspace|dev-dependencies)\]/,/^$/p' >>Cargo.toml
export CARGO_TARGET_DIR="$work/target"
engine/place.sh required
cargo build --all-features --lib --bins --examples

# install_with HEADER: a prefix with the debug library.
install_with() {
    mkdir -p prefix/include prefix/lib/pkgconfig
    cp "$1" prefix/include/
    ln -sf "$work/target/debug/libquorate.so" prefix/lib/libquorate.so
    ln -sf libquorate.so prefix/lib/libquorate.so.0
    sed -e "s|@PREFIX@|$work/prefix|" -e "s|@LIBDIR@|$work/prefix/lib|" -e 's|@VERSION@|0|' scripts/quorate.pc.in \
        >prefix/lib/pkgconfig/quorate.pc
}

test_rust() {
    cargo test --all-features --no-fail-fast --test '*'
}

# With the header of the release, as a program that was compiled then.
test_c() {
    install_with released/include/quorate.h
    sed -i -e '/check-symbols/d' -e 's| include/| released/include/|g' ffi-tests/run.sh
    QUORATE_PREFIX=$work/prefix QUORATE_PROGRAM=target/debug/quorate sh ffi-tests/run.sh plain
}

test_go() {
    install_with include/quorate.h
    # Go's cache does not know what pkg-config prints, but it knows CGO_CFLAGS.
    for module in bindings/go bindings/go/replace/* bindings/go/otelquorate; do
        (cd "$module" && CGO_CFLAGS="-I$work/prefix/include" PKG_CONFIG_PATH=$work/prefix/lib/pkgconfig \
            LD_LIBRARY_PATH=$work/prefix/lib GOTOOLCHAIN=go1.27.5+auto go test -count=1 -timeout 300s ./...)
    done
}

test_python() {
    (cd bindings/python && PYTHONPATH=$PWD/src "$root/target/python-venv/bin/python" -m pytest -q)
}

for language in ${*:-rust c go python}; do
    "test_$language"
    echo "ok: $language"
done
