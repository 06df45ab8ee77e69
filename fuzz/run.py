"""Runs the fuzz targets with libFuzzer and AddressSanitizer, one on each processor, and prints a line for each.

    python3 fuzz/run.py [--seconds 60] [TARGET...]

The seconds are processor time, so a target gets as far on a busy machine as on an idle one. Inputs that reach new code
are kept in fuzz/corpus for the next run. An input that fails is saved in fuzz/artifacts.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

FUZZ = Path(__file__).resolve().parent
TARGETS = sorted(file.stem for file in (FUZZ / "fuzz_targets").glob("*.rs"))
# An input that takes longer counts as hanging, in seconds.
HANGS_AFTER = 60
# In the output of a target that has failed: the message of a panic, the sanitizer's summary, and the file of the input.
CAUSE = re.compile(r"^(?:.* panicked at .*(?:\n(?!stack backtrace|note:).+)*|SUMMARY: .*|.*Test unit written.*)", re.MULTILINE)


def build(targets: list[str]) -> Path:
    """Compile the targets, and return the folder of their programs."""
    host = subprocess.check_output(["rustc", "+nightly", "--print", "host-tuple"], text=True).strip()
    for target in targets:
        command = ["cargo", "+nightly", "fuzz", "build", "--target", host, "--target-dir", str(FUZZ / "target"), target]
        subprocess.run(command, cwd=FUZZ.parent, check=True)
    return FUZZ / "target" / host / "release"


def processor_seconds(pid: int) -> float:
    # proc(5): utime and stime are the 12th and 13th field after the name of the program.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def fuzz(programs: Path, seconds: float, target: str) -> bool:
    """Run one target, print its result, and report whether it found nothing."""
    corpus, artifacts = FUZZ / "corpus" / target, FUZZ / "artifacts" / target
    corpus.mkdir(parents=True, exist_ok=True)
    artifacts.mkdir(parents=True, exist_ok=True)
    log = artifacts / "log"
    options = [f"-artifact_prefix={artifacts}/", f"-timeout={HANGS_AFTER}", "-print_final_stats=1"]
    # With 0, libFuzzer draws one.
    options.append(f"-seed={os.environ.get('QUORATE_TEST_SEED', 0)}")
    command = [programs / target, *options, corpus, FUZZ / "seeds" / target]
    # As `cargo fuzz run` does: the linker merges equal constants, which the sanitizer takes for one that is defined twice.
    environment = {"ASAN_OPTIONS": "detect_odr_violation=0", **os.environ}
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, env=environment)
    used = 0.0
    while process.returncode is None:
        used = processor_seconds(process.pid)
        if used >= seconds:
            # libFuzzer ends after the current input.
            process.send_signal(signal.SIGUSR1)
        with suppress(subprocess.TimeoutExpired):
            process.wait(1)
    text = log.read_text(errors="replace")
    if process.returncode != 0:
        print(f"{target}: FAILED after {used:.0f} s; see {log}", *CAUSE.findall(text), sep="\n", flush=True)
        return False
    inputs = int(re.findall(r"number_of_executed_units: (\d+)", text)[-1])
    edges = int(re.findall(r" cov: (\d+)", text)[-1])
    print(f"{target}: {used:.0f} s, {inputs:,} inputs, {edges:,} edges reached, no finding", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("targets", nargs="*", metavar="TARGET", default=TARGETS, help=f"all unless given: {', '.join(TARGETS)}")
    parser.add_argument("--seconds", type=float, default=60, help="processor time for each target")
    arguments = parser.parse_args()
    for unknown in set(arguments.targets) - set(TARGETS):
        parser.error(f"there is no target {unknown}; choose from {', '.join(TARGETS)}")
    programs = build(arguments.targets)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as processors:
        results = list(processors.map(partial(fuzz, programs, arguments.seconds), arguments.targets))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
