"""The stages that check each change. Those that take long, or that others wait for, come first."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import rust
import selection
from scheduler import Kind, Stage
from selection import ROOT, Choice

LOGS = ROOT / "target/stages"
# The stages that build test programs, one after the other, so that the tests which wait longest run beside the compiler.
# `others` stands for all programs that are not named here.
PROGRAMS = {
    "node-programs": ("nodes", "dqlite"),
    "test-programs": ("picodata", "driver", "postgres"),
    "unit-programs": ("lib",),
    "later-programs": ("program", "others"),
}
BUILT_BY = {program: stage for stage, programs in PROGRAMS.items() for program in programs}
FIRST_RUST = [program for program, stage in BUILT_BY.items() if stage != "later-programs"]

# The stages `library` and `engine` have built what the targets would ask for.
MAKE = "make --no-print-directory DEBUG_BUILD=true WITH_ENGINE="
GO = f"{MAKE} --assume-old=go-compile go-own"
# Those that `make test` runs.
EXAMPLES = "--example picodata --example service --example standin --example conformance_runner"
CONFORMANCE = "python3 tests/conformance/run.py"
# Stock nodes on the system's libdqlite, which on Debian 12 is 1.11.1.
OLD = "QUORATE_TEST_LIBDQLITE=libdqlite.so.0"


def build(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.BUILD, command, needs)


def test(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.TEST, command, ("engine", "library", *needs))


def alone(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.ALONE, command, ("engine", "library", *needs))


def build_programs(name: str, *needs: str) -> Stage:
    targets = ["--lib" if program == "lib" else f"--test {program}" for program in PROGRAMS[name]]
    chosen = "" if "others" in PROGRAMS[name] else " ".join(targets)
    command = f"cargo test --all-features --no-run {chosen} --message-format json-render-diagnostics >'{LOGS / name}.json'"
    return build(name, command, "library", *needs)


def rust_tests(name: str, kind: Kind, programs: Iterable[str], is_chosen: Choice, variables: str = "", *needs: str) -> Stage:
    """Return a stage for the chosen tests that are timed, if it runs alone, and otherwise for those that are not."""
    builders, is_alone = {program: BUILT_BY[program] for program in programs}, kind == Kind.ALONE

    def is_due(test: str) -> bool:
        return is_chosen(test) and selection.is_timed(test) == is_alone

    def commands() -> Iterator[str]:
        for program, builder in builders.items():
            files = rust.programs(LOGS / f"{builder}.json")
            for one in sorted(set(files) - set(BUILT_BY)) if program == "others" else [program]:
                yield from (f"{variables} {command}" for command in rust.commands(files[one], is_due, 1 if is_alone else 2))

    return Stage(name, kind, commands, ("engine", "library", *builders.values(), *needs))


def rust_stages(programs: Iterable[str]) -> list[Stage]:
    return [rust_tests(f"rust-{name}", Kind.TEST, [name], selection.is_first) for name in programs]


BASE = [
    build("library", f"cargo build --all-features --lib --bin quorate {EXAMPLES}; {MAKE} debug-library"),
    build("engine", "make --no-print-directory engine"),
]
BUILDS = [
    *BASE,
    build_programs("node-programs"),
    build("runners", f"{MAKE} conformance-runners", "library"),
    build_programs("test-programs", "node-programs"),
    build_programs("unit-programs", "test-programs"),
]
LATER_PROGRAMS = build_programs("later-programs", "unit-programs")
STOCK_DQLITE = build("stock-dqlite", f"{MAKE} stock-dqlite", "engine")

TEST = [
    *BUILDS,
    *(
        test(f"conformance-{database}", f"{CONFORMANCE} --timed no --database {database}", "runners")
        for database in ("postgres", "dqlite", "cluster", "picodata")
    ),
    test("bystanders", "python3 tests/bystanders/run.py"),
    Stage("schedules", Kind.TEST, f"{MAKE} schedules-quick", ("engine",)),
    test("surface", "python3 tests/surface/run.py"),
    test("sessions", "python3 tests/sessions/run.py"),
    *rust_stages(FIRST_RUST),
    alone("conformance-alone", f"{CONFORMANCE} --timed only", "runners"),
    rust_tests("rust-alone", Kind.ALONE, FIRST_RUST, selection.is_first),
]

REST = [
    *BUILDS,
    LATER_PROGRAMS,
    # It mostly waits for downloads.
    Stage("python-tools", Kind.TEST, "scripts/install-deps.sh python"),
    build("go-compile", f"{MAKE} go-compile", "library"),
    STOCK_DQLITE,
    build("sanitizer-engine", "python3 tests/engine/instrumented.py address --parts nodes --no-run", "engine"),
    build("lint", f"{MAKE} lint", "later-programs"),
    build("c-and-shell-lint", f"{MAKE} lint-c-and-shell", "engine"),
    build("python-check", f"{MAKE} python-check check-workflows", "python-tools"),
    build("go-check", f"{MAKE} go-check", "go-compile"),
    build("conformance-lint", f"{MAKE} conformance-lint", "runners", "go-check", "python-tools"),
    test("python", f"{MAKE} python-own MARKED='not timed'", "python-tools"),
    test("go", f"{GO} GO_SKIP='TestTimed.*'", "go-compile", "stock-dqlite"),
    test("errors", f"{MAKE} --assume-old=conformance-runners test-errors", "runners", "python-tools"),
    test("host-names", f"{MAKE} harmless EVENTS=postgres/name", "go-check"),
    test("limits", f"{MAKE} limits-quick PYTEST=--ignore=tests/limits/test_silence.py", "python-tools"),
    test("vfs", f"{MAKE} test-vfs", "python-tools", "go-compile"),
    test("archiver", f"{MAKE} test-archive-brief", "python-tools"),
    test("recovery", f"{MAKE} recovery-quick", "python-tools"),
    test("c", f"{MAKE} ffi-quick"),
    test(
        "sanitized-writers",
        "python3 tests/engine/instrumented.py address --parts nodes --only writers::",
        "sanitizer-engine",
    ),
    *rust_stages(PROGRAMS["later-programs"]),
    rust_tests("rust-later", Kind.TEST, BUILT_BY, selection.is_later, "", "stock-dqlite"),
    rust_tests("old-dqlite", Kind.TEST, ["dqlite"], selection.depends_on_version, OLD),
    test("manual", f"{MAKE} manual-test picodata-recordings", "runners"),
    test("released", f"{MAKE} test-released", "runners", "python-tools"),
    test("tools", f"{MAKE} test-tools", "later-programs", "python-tools"),
    test("rust-documentation", "cargo test --all-features --doc", "lint"),
    alone("go-alone", f"{GO} GO_RUN='TestTimed.*'", "go-compile"),
    alone("limits-alone", f"{MAKE} limits-quick PYTEST='-k test_timed'", "python-tools"),
    alone("python-alone", f"{MAKE} python-own MARKED=timed", "python-tools"),
    rust_tests("rust-later-alone", Kind.ALONE, BUILT_BY, selection.is_later),
    rust_tests("rust-others-alone", Kind.ALONE, PROGRAMS["later-programs"], selection.is_first),
]

# These download from other hosts than the registries of packages.
ONLINE = [
    build("toolchains", f"{MAKE} check-toolchains"),
    build("advisories", "scripts/install-deps.sh check; scripts/check-advisories.sh"),
]

# In one schedule, the long stages of `rest` begin first, and the short commands of `test` fill the gaps.
TIERS = {"rest": REST, "test": TEST, "online": ONLINE}
