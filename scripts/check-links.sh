#!/bin/sh
# Checks the links of all Markdown pages, and the other rules of the manual.
exec python3 "$(dirname "$0")/../tests/manual/pages.py"
