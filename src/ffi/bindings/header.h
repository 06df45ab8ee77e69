/*
 * The functions that only quorate's own Go and Python packages call. They follow the rules of quorate.h, but are no part
 * of its interface, and this header is not installed.
 *
 * `make header` writes this file from src/ffi/bindings: do not edit it.
 */
