#!/bin/sh
# Compares the public interface of each language with that of the releases, by the tools that the languages have for it.
# It takes a quarter of an hour the first time, most of it to compile cargo-semver-checks, so it is no part of `make test`.
#
#     scripts/check-released.sh [rust|c|go|python]...      all of them where none is named
set -eu

cd "$(dirname "$0")/.."
root=$PWD
releases=$(tests/released/list.sh all)
last=$(tests/released/list.sh last)
work=$(mktemp -d "${TMPDIR:-/tmp}/quorate-released-XXXXXX")
trap 'rm -rf "$work"' EXIT
for released in $releases; do
    mkdir "$work/$released"
    git archive "$released" | tar -x -C "$work/$released"
done

# Each check compares today's interface with the commit $released, whose files are in $old.

check_rust() {
    # Each comparison compiles all dependencies. The last release has passed it against those before.
    [ "$released" = "$last" ] || return 0
    cargo semver-checks --version >/dev/null 2>&1 || cargo install --locked cargo-semver-checks
    cargo semver-checks --package quorate --baseline-root "$old" --release-type minor
}

# Every function is still there, and the C programs of the release compile against the header of today without a warning.
check_c() {
    cmp "tests/released/symbols/$released.txt" "$old/include/symbols.txt"
    gone=$(sort include/symbols.txt | comm -13 - "$old/include/symbols.txt")
    if [ -n "$gone" ]; then
        printf 'the library has lost these functions:\n%s\n' "$gone" >&2
        exit 1
    fi
    python3 "$old/ffi-tests/null.py" "$old/include/quorate.h" "$old/include/symbols.txt" >"$work/null_calls.h"
    for program in "$old"/ffi-tests/*.c "$old"/examples/c/*.c; do
        "${CC:-cc}" -std=c11 -D_GNU_SOURCE -Wall -Wextra -Werror -fsyntax-only -Iinclude -I"$work" -I"$old/ffi-tests" "$program"
    done
}

check_go() {
    sh scripts/install-deps.sh go
    # Nothing is linked, so the header is enough. Go's cache does not know what pkg-config prints, but it knows CGO_CFLAGS.
    # Those name this folder, or else later builds would take the package from the cache and look for their library here.
    sed -e "s|@PREFIX@|$root|" -e "s|@LIBDIR@|$work|" -e 's|@VERSION@|0|' scripts/quorate.pc.in >"$work/quorate.pc"
    export PKG_CONFIG_PATH="$work" CGO_CFLAGS="-I$root/include -I$work"
    [ -e "$work/bin/apidiff" ] || GOBIN=$work/bin go install golang.org/x/exp/cmd/apidiff@latest
    module=$(sed -n 's/^module //p' bindings/go/go.mod)
    (cd "$old/bindings/go" && "$work/bin/apidiff" -m -w "$work/released.api" "$module")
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
    if [ ! -e "$work/venv" ]; then
        python3 -m venv "$work/venv"
        "$work/venv/bin/pip" install --quiet --disable-pip-version-check griffe
    fi
    (cd "$root" && "$work/venv/bin/griffe" check quorate --against "$released" --search bindings/python/src) 2>"$work/griffe.txt" &&
        return
    end='$'
    [ "$released" != "$last" ] || end='/^# The rest /'
    if sed -n "1,${end}p" tests/released/python-reports.txt | grep '^[^#]' | grep -Ev -f - "$work/griffe.txt" >&2; then
        exit 1
    fi
}

for language in ${*:-c python go rust}; do
    for released in $releases; do
        old=$work/$released
        "check_$language"
    done
    echo "ok: $language"
done
