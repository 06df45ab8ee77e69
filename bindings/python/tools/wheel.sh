#!/bin/sh
# Packs the wheel, with a built library, the program, and the licences of their engine. Run by `make wheel` and scripts/packages.sh.
#
#     wheel.sh LIBRARY PROGRAM             for this machine, into target/wheels
#     wheel.sh LIBRARY PROGRAM PLATFORM    for another, such as linux-aarch64 or macosx-13.0-arm64, into target/packages
#
# auditwheel names the oldest glibc that has what the library asks for in the wheel's tag (PEP 600). There is nothing
# to patch, since the library needs no other than the system's.
set -eu

root=$(cd "$(dirname "$0")/../../.." && pwd)
package=$root/bindings/python
tools=$root/target/wheel-tools/bin
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A copy, since setuptools leaves files beside the sources, and would pack old ones again.
mkdir "$work/package"
cp -R "$package/src" "$package/pyproject.toml" "$package/setup.py" "$package/README.md" "$root"/LICENSE-* "$work/package"
rm -rf "$work/package/src/quorate/engine"
find "$work" \( -name __pycache__ -o -name '*.egg-info' \) -prune -exec rm -rf {} +
cp "$1" "$work/package/src/quorate/libquorate.so"
install -m 755 "$2" "$work/package/src/quorate/quorate"
[ -z "${3:-}" ] || export _PYTHON_HOST_PLATFORM="$3"
"$tools/pip" wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$work" "$work/package"
packed=target/wheels
[ -z "${3:-}" ] || packed=target/packages
mkdir -p "$root/$packed"
case ${3:-} in macosx-*) is_linux=false ;; *) is_linux=true ;; esac
if ! $is_linux; then
    mkdir "$work/tagged"
    mv "$work"/quorate-*.whl "$work/tagged"
elif ! PATH=$tools:$PATH auditwheel repair --patcher none --wheel-dir "$work/tagged" "$work"/quorate-*.whl >"$work/log" 2>&1; then
    cat "$work/log" >&2
    exit 1
fi

"$tools/wheel" unpack --dest "$work/unpacked" "$work"/tagged/*.whl >/dev/null
content=$(echo "$work"/unpacked/*)
if $is_linux; then
    mkdir "$content/quorate/engine"
    cp -R "${CARGO_TARGET_DIR:-$root/target}/engine/licenses" "$content/quorate/engine"
fi
# The command `quorate`. pip writes the interpreter into the first line.
mkdir -p "$content/${content##*/}.data/scripts"
cat >"$content/${content##*/}.data/scripts/quorate" <<'END'
#!python
import importlib.util, os, sys

os.execv(os.path.join(importlib.util.find_spec("quorate").submodule_search_locations[0], "quorate"), ["quorate", *sys.argv[1:]])
END
chmod 755 "$content/${content##*/}.data/scripts/quorate"
mkdir "$work/whole"
"$tools/wheel" pack --dest-dir "$work/whole" "$content" >/dev/null

for wheel in "$work"/whole/*.whl; do
    # One of an earlier version, or for a newer glibc, would be found as well.
    if $is_linux; then system=linux; else system=macosx; fi
    rm -f "$root/$packed"/quorate-*"$system"*_"${wheel##*_}"
    cp "$wheel" "$root/$packed"
    echo "$packed/${wheel##*/}"
done
