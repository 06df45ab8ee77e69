#!/bin/sh
# Builds the static library for ThreadSanitizer, and prints the linker's arguments for it and for the sanitizer's runtime. That
# takes a nightly compiler; without one that can do it, nothing is printed.
set -eu
cd "$(dirname "$0")/.."

machine=$(rustc -vV | sed -n 's/^host: //p')
# A toolchain that is not there must not be fetched.
export RUSTUP_AUTO_INSTALL=0
runtime=$(rustc +nightly --print sysroot 2>/dev/null || true)/lib/rustlib/$machine/lib/librustc-nightly_rt.tsan.a
flags="-Zsanitizer=thread -Cunsafe-allow-abi-mismatch=sanitizer"
# shellcheck disable=SC2086
if [ ! -f "$runtime" ] || ! rustc +nightly $flags --print cfg >/dev/null 2>&1; then
    exit 0
fi
RUSTFLAGS="$flags --cfg thread_sanitizer" CARGO_PROFILE_RELEASE_OPT_LEVEL=0 \
    cargo +nightly build --release --lib --no-default-features --target "$machine" --target-dir target/tsan
echo "-Wl,--whole-archive $runtime -Wl,--no-whole-archive target/tsan/$machine/release/libquorate.a"
