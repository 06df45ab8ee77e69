#!/bin/sh
# Looks for the dependencies in the advisories of RustSec, which are read from GitHub.
set -eu
cd "$(dirname "$0")/.."
PATH=$PWD/target/cargo-deny/bin:$PATH

cargo-deny fetch db || exec scripts/not-run.sh "the check for known faults of dependencies" "RustSec's advisories cannot be fetched"
cargo-deny --offline check advisories
