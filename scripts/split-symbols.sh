#!/bin/sh
# Copies a library or a program without its debug symbols, which go to FOLDER/NAME.debug. The copy keeps the names of its functions.
#
#     split-symbols.sh FILE COPY FOLDER      OBJCOPY is objcopy unless set
set -eu
symbols=$3/${2##*/}.debug
mkdir -p "$3"
${OBJCOPY:-objcopy} --only-keep-debug "$1" "$symbols"
${OBJCOPY:-objcopy} --strip-debug --add-gnu-debuglink="$symbols" "$1" "$2"
