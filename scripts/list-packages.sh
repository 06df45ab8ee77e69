#!/bin/sh
# Writes two lists beside the packages in a folder: COMPONENTS, with all that they are made of, and SHA256SUMS.
set -eu
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
here=$PWD/engine
. engine/common.sh

crates=$(cargo tree --locked --target all --edges normal --prefix none --format '{p} {l}')
{
    echo '# The engine: name, version, archive, SHA-256'
    pins
    printf '\n# The crates of the library and the program: name, version, licence\n'
    echo "$crates" | sed -e 's/ (\*)$//' -e 's/ (proc-macro)//' -e 's| (/.*) | |' | sort -u
    printf '\n# Built with\n%s\n' "$(rustc --version)"
} >"$folder/COMPONENTS"
cd "$folder"
rm -f SHA256SUMS
sums=$(sha256sum -- *)
echo "$sums" >SHA256SUMS
