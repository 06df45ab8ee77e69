#!/bin/sh
# Runs a target of the Makefile as a stage of `make test`, and notes its times in target/stages/times.
#
#     run-stage.sh shown|logged|idle TARGET [ARGUMENT]...
#
# The output of a stage that runs beside another one is printed when it ends: `logged`, or `idle` for the lowest priority.
set -u
cd "$(dirname "$0")/.." || exit
how=$1 stage=$2
shift
mkdir -p target/stages
log=target/stages/$stage.log
# The steps of a stage run in their order, and cargo must not take the number of stages for that of the processors.
unset MAKEFLAGS MFLAGS MAKELEVEL

echo "== $stage begins"
start=$(date +%s)
case $how in
shown) make "$@" ;;
logged) make "$@" >"$log" 2>&1 ;;
idle) nice -n 19 make "$@" >"$log" 2>&1 ;;
*)
    echo "usage: $0 shown|logged|idle TARGET [ARGUMENT]..." >&2
    exit 2
    ;;
esac
status=$?
[ "$how" = shown ] || cat "$log"
result=ok
[ $status = 0 ] || result=FAILED
# The second line has the user and system time of the children, as 1m2.5s. In a pipe, `times` would have no children.
times >"$log.times"
processor=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", ($1 + $3) * 60 + $2 + $4 }' "$log.times")
printf '== %-19s %5d s, %4d s of processor time  %s\n' "$stage" $(($(date +%s) - start)) "$processor" $result |
    tee -a target/stages/times
exit $status
