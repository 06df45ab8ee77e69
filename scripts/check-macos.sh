#!/bin/sh
# Checks that the library and the program compile for macOS. Nothing is linked, so the C sources of dependencies are left out.
# Where Rust's library for macOS is not there and cannot be installed, it says so and is content.
set -eu
cd "$(dirname "$0")/.."

target=aarch64-apple-darwin
if [ ! -d "$(rustc --print target-libdir --target $target)" ]; then
    echo "installing with rustup: Rust's library for $target"
    if ! rustup target add $target; then
        exec scripts/not-run.sh "the check for macOS" "rustup cannot install $target"
    fi
fi
CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true cargo clippy --target $target --lib --bins -- -D warnings
