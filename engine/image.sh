#!/bin/sh
# Makes an object file that contains a built engine, for a static library (src/embedded/node/engine/image.rs). ENGINE_CC is the compiler.
#
#     image.sh FOLDER OBJECT
set -eu
source=${2%.o}.s
trap 'rm -f "$source"' EXIT
cat >"$source" <<END
    .section .rodata.engine_image_of_quorate, "a"
    .balign 4
    .globl engine_image_of_quorate
    .hidden engine_image_of_quorate
engine_image_of_quorate:
    .long 2f - 1f
1:  .incbin "$(cd "$1" && pwd)/libdqlite.so.0"
2:
    # A compiler with a cache sees that the file is another: $(cat "$1/key")
    .section .note.GNU-stack, "", %progbits
END
${ENGINE_CC:-cc} -c -o "$2" "$source"
