#!/bin/sh
# Compares the public interface of each language with that of the first release, by the tools that the languages have for it.
# It takes a quarter of an hour the first time, most of it to compile cargo-semver-checks, so it is no part of `make test`.
#
#     scripts/check-released.sh [rust|c|go|python]...      all of them where none is named
set -eu

cd "$(dirname "$0")/.."
root=$PWD
released=b44d805
git cat-file -e "$released^{commit}" 2>/dev/null || {
    echo "the commit $released of the first release is not in this clone; fetch the whole history" >&2
    exit 1
}
work=$(mktemp -d "${TMPDIR:-/tmp}/quorate-released-XXXXXX")
trap 'rm -rf "$work"' EXIT
git archive "$released" | tar -x -C "$work"

check_rust() {
    cargo semver-checks --version >/dev/null 2>&1 || cargo install --locked cargo-semver-checks
    cargo semver-checks --baseline-root "$work" --release-type minor
}

# Every function is still there, and the C programs of the release compile against the header of today without a warning.
check_c() {
    gone=$(sort include/symbols.txt | comm -13 - "$work/include/symbols.txt")
    if [ -n "$gone" ]; then
        printf 'the library has lost these functions:\n%s\n' "$gone" >&2
        exit 1
    fi
    python3 "$work/ffi-tests/null.py" "$work/include/quorate.h" "$work/include/symbols.txt" >"$work/null_calls.h"
    for program in "$work"/ffi-tests/*.c "$work"/examples/c/*.c; do
        "${CC:-cc}" -std=c11 -D_GNU_SOURCE -Wall -Wextra -Werror -fsyntax-only -Iinclude -I"$work" -I"$work/ffi-tests" "$program"
    done
}

check_go() {
    sh scripts/install-deps.sh go
    prefix=${QUORATE_PREFIX:-$work/prefix}
    if [ -z "${QUORATE_PREFIX:-}" ]; then
        cargo build --release --lib
        PREFIX=$prefix DESTDIR='' sh scripts/install.sh
    fi
    export PKG_CONFIG_PATH="$prefix/lib/pkgconfig"
    GOBIN=$work/bin go install golang.org/x/exp/cmd/apidiff@latest
    module=$(sed -n 's/^module //p' bindings/go/go.mod)
    (cd "$work/bindings/go" && "$work/bin/apidiff" -m -w "$work/released.api" "$module")
    # A type that was an alias of an internal one may get a definition of its own: no program could name the other. BootstrapID
    # has go-dqlite's value; a directory with the old one goes on.
    (cd bindings/go && "$work/bin/apidiff" -m -incompatible "$work/released.api" "$module") |
        sed -e "\\|: changed from $module/internal/|d" -e '/dqlite\.BootstrapID: value changed/d' >"$work/go.txt"
    if [ -s "$work/go.txt" ]; then
        cat "$work/go.txt" >&2
        exit 1
    fi
}

check_python() {
    python3 -m venv "$work/venv"
    "$work/venv/bin/pip" install --quiet --disable-pip-version-check griffe
    (cd "$root" && "$work/venv/bin/griffe" check quorate --against "$released" --search bindings/python/src) 2>"$work/griffe.txt" &&
        return
    # The default of a transaction's mode is None, for the option of the pool, whose default is still "immediate".
    if grep -v "mode): Parameter default was changed: 'immediate' -> None" "$work/griffe.txt" >&2; then
        exit 1
    fi
}

for language in ${*:-c python go rust}; do
    "check_$language"
    echo "ok: $language"
done
