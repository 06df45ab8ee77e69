"""Runs the tests of a node on an engine that is built with a sanitizer, or that counts its lines."""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import coverage_report

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PARTS = ("nodes", "dqlite", "raft", "surface", "large")


def runtime(name: str) -> str:
    return subprocess.check_output(["gcc", f"-print-file-name=lib{name}.so"], text=True).strip()


def variables_of(variant: str, reports: Path) -> dict[str, str]:
    """Each process writes a file of its own into `reports`, so a report counts also if its test has passed."""
    # With 2, the handlers of `quorate node` do not replace the sanitizer's.
    shared = f"log_path='{reports}/report':handle_segv=2:handle_sigbus=2:allocator_may_return_null=1"
    # They guess the bounds of a loaded library's thread-local block from its address, and now and then get them wrong.
    shared += ":intercept_tls_get_addr=0"
    if variant == "address":
        # A node that has run is never freed.
        address = f"{shared}:detect_leaks=0:quarantine_size_mb=64:handle_sigill=2"
        return {"ENGINE_CC": "gcc", "LD_PRELOAD": runtime("asan"), "ASAN_OPTIONS": address}
    if variant == "thread":
        thread = f"{shared}:ignore_noninstrumented_modules=1:report_thread_leaks=0:report_signal_unsafe=0"
        thread += f":die_after_fork=0:exitcode=0:atexit_sleep_ms=0:suppressions='{HERE}/thread.supp'"
        # The sanitizer's state is on the stack of each thread, where a local read wants room too.
        return {"ENGINE_CC": "gcc", "LD_PRELOAD": runtime("tsan"), "TSAN_OPTIONS": thread, "RUST_MIN_STACK": str(8 << 20)}
    return {"ENGINE_CC": f"clang-{coverage_report.LLVM}", "LLVM_PROFILE_FILE": f"{reports}/%m%c.profraw"}


def left_out(variant: str) -> list[str]:
    lines = [line.split() for line in (HERE / "left-out.txt").read_text("utf-8").splitlines() if not line.startswith("#")]
    return [words[0] for words in lines if variant in words[1:]]


def rust_programs(engine: Path, parts: list[str]) -> dict[str, str]:
    """Link the test programs with the shared library of a variant, in place of what build.rs links.

    Each variant fits the same programs. ThreadSanitizer tells instrumented code from Rust's only by the file that has it.
    """
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
    linked = ROOT / "target/instrumented/engine"
    linked.parent.mkdir(exist_ok=True)
    linked.unlink(missing_ok=True)
    linked.symlink_to(engine)
    script = {"rustc-cfg": "with_node", "rustc-link-lib": "dylib=quorate-engine", "rustc-link-search": str(linked)}
    overrides = [f"--config=target.{host}.quorate-engine.{key}={json.dumps([value])}" for key, value in script.items()]
    targets = ["--test=nodes", *(["--test=dqlite"] if "dqlite" in parts else []), *(["--lib"] if "raft" in parts else [])]
    command = ["cargo", "test", "--all-features", "--no-run", "--target-dir", linked.parent, *overrides, *targets]
    text = subprocess.check_output([*command, "--message-format=json-render-diagnostics"], cwd=ROOT, text=True)
    messages = map(json.loads, text.splitlines())
    return {one["target"]["name"]: one["executable"] for one in messages if one.get("executable") and one["profile"]["test"]}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("variant", choices=["address", "thread", "coverage"])
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--no-run", action="store_true", help="only build the engine and the programs")
    parser.add_argument("--seed", default="1", help="that of tests/surface")
    parser.add_argument("--only", nargs="+", default=[], help="parts of the names of tests in nodes and dqlite")
    options = parser.parse_args()
    engine = ROOT / f"target/engine-{options.variant}"
    reports = ROOT / f"target/engine-{options.variant}-reports"
    if reports.exists():
        shutil.rmtree(reports)
    reports.mkdir(parents=True)
    variables = os.environ | variables_of(options.variant, reports)
    variables |= {"LD_LIBRARY_PATH": str(engine), "QUORATE_TEST_VARIANT": options.variant}
    variables["QUORATE_PROGRAM"] = str(ROOT / "target/instrumented/debug/quorate")
    # With less optimisation, gcc warns of paths that cannot be taken.
    variables["ENGINE_WARNINGS"] = "print"
    preload = variables.pop("LD_PRELOAD", "")
    if status := subprocess.run(["sh", ROOT / "engine/build.sh", engine, options.variant], env=variables).returncode:
        return status
    programs = rust_programs(engine, options.parts)
    if options.no_run:
        return 0
    chosen = [*options.only, *(f"--skip={name}" for name in left_out(options.variant) if name not in PARTS)]
    commands = {
        "nodes": ["nodes", *chosen],
        "dqlite": ["dqlite", *chosen],
        "raft": ["quorate", "consensus::simulation"],
        "surface": [sys.executable, "tests/surface/run.py", "--seed", options.seed],
        "large": [sys.executable, "tests/surface/large.py", "--megabytes", "40", "--untimed"],
    }
    commands = {part: [programs.get(first, first), *rest] for part, (first, *rest) in commands.items()}
    # The sanitizers' map of memory does not go with every layout that the kernel chooses.
    start = ["setarch", "--addr-no-randomize", "env", f"LD_PRELOAD={preload}"]
    in_rust = {"nodes", "dqlite"} & set(options.parts)
    lists = (subprocess.check_output([*start, *commands[part], "--list"], env=variables) for part in in_rust)
    if options.only and not any(b": test" in listed for listed in lists):
        parser.error(f"no test has {' or '.join(options.only)} in its name")
    parts = [part for part in options.parts if part not in left_out(options.variant)]
    failed = [part for part in parts if subprocess.run([*start, *commands[part]], cwd=ROOT, env=variables).returncode]
    found = sorted(reports.glob("report.*"))
    for file in found:
        print(f"{file}:\n{file.read_text('utf-8', 'replace')}")
    if options.variant == "coverage":
        coverage_report.write(engine / "libquorate-engine.so", reports)
    print(f"{options.variant}: {len(found)} reports; ran {', '.join(parts)}; failed: {', '.join(failed) or 'none'}")
    return int(bool(failed or found))


if __name__ == "__main__":
    sys.exit(main())
