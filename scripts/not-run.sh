#!/bin/sh
# Says that a test or a check does not run, as tests/README.md describes.
#
#     not-run.sh WHAT WHY
echo "NOT RUN: $1: $2" | tee -a "${QUORATE_TEST_REPORT:-/dev/null}" >&2
