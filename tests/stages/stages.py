"""The stages of each tier. Those that take long, or that others wait for, come first."""

from __future__ import annotations

from collections.abc import Iterable

import selection
from scheduler import Kind, Stage
from selection import ROOT
from selection import rust_only as only
from selection import rust_without as without

LOGS = ROOT / "target/stages"
# What cargo has said of the test programs.
BUILT = LOGS / "programs.json"
# The test programs of `make test`. `others` stands for all that have no stage of their own.
FIRST_RUST = ("dqlite", "nodes", "lib", "picodata", "driver", "postgres")
LATER_RUST = ("program", "others")
ALL_RUST = (*FIRST_RUST, *LATER_RUST)
# The modules of tests/dqlite whose results depend on the version of dqlite. The others mostly wait for elections, or talk to
# servers that play a script.
BY_VERSION = ["abandoned", "batch", "directory", "dump", "files", "functions", "generated", "groups", "guarded_values"]
BY_VERSION += ["hazards", "large_writes", "partial_writes", "statements", "transactions", "values", "writers"]
# Those of the savepoint around a write, which neither the engine nor 1.11.1 needs.
AROUND_WRITES = ["partial_writes", "ended_transactions"]
# Where the library has other code for macOS.
PORTABLE = ("platform", "process", "net")

# The stages `library` and `engine` have built what the targets would ask for.
MAKE = "make --no-print-directory DEBUG_BUILD=true ENGINE_BUILD=true"
# The tests do without the optimisations that take most of a release build.
RELEASE = "CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=1 "
RELEASE += "CARGO_PROFILE_RELEASE_DEBUG=false"
RUST = "python3 tests/stages/rust.py"
CONFORMANCE = "python3 tests/conformance/run.py"
OLD = "export QUORATE_LIBDQLITE=libdqlite.so.0"
AS_MACOS = "export QUORATE_PORTABLE=calls"


def build(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.BUILD, command, needs)


def test(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.TEST, command, ("engine", "library", *needs))


def alone(name: str, command: str, *needs: str) -> Stage:
    return Stage(name, Kind.ALONE, command, ("engine", "library", *needs))


def rust(programs: str, *arguments: str, threads: int = 2) -> str:
    return f"{RUST} {programs} --test-threads {threads} {' '.join(arguments)}"


def modules(names: Iterable[str]) -> str:
    return " ".join(f"{name}::" for name in names)


def test_programs(targets: str) -> Stage:
    command = f"cargo test --all-features --no-run {targets} --message-format json-render-diagnostics >'{BUILT}'"
    return build("test-programs", command, "library")


def rust_stages(programs: Iterable[str]) -> list[Stage]:
    return [test(f"rust-{name}", rust(name, without("alone", "later")), "test-programs") for name in programs]


def rust_alone(programs: Iterable[str]) -> list[Stage]:
    chosen = f"{only('alone')} {without('later')}"
    return [alone(f"rust-{name}-alone", rust(name, chosen, threads=1), "test-programs") for name in programs]


BASE = [
    build("library", "cargo build --all-features --lib --bin quorate --examples"),
    build("engine", "make --no-print-directory engine-if-possible"),
    build("runners", f"{MAKE} conformance-runners", "library"),
]

TEST = [
    *BASE,
    test_programs(" ".join("--lib" if name == "lib" else f"--test {name}" for name in FIRST_RUST)),
    *(
        test(f"conformance-{database}", f"{CONFORMANCE} --timed no --database {database}", "runners")
        for database in ("postgres", "dqlite", "cluster", "picodata")
    ),
    *rust_stages(FIRST_RUST),
    test("bystanders", "python3 tests/bystanders/run.py"),
    test("surface", "python3 tests/surface/run.py"),
    test("sessions", "python3 tests/sessions/run.py"),
    alone("conformance-alone", f"{CONFORMANCE} --timed only", "runners"),
    *rust_alone(reversed(FIRST_RUST)),
]

REST = [
    *BASE,
    test_programs(""),
    build("release", f"{RELEASE} make --no-print-directory build", "engine"),
    build("go-compile", f"{MAKE} go-compile", "library"),
    build("thread-sanitizer", "sh ffi-tests/threads-library.sh"),
    build("lint", f"{MAKE} lint", "test-programs"),
    build("c-and-shell-lint", f"{MAKE} lint-c-and-shell", "engine"),
    build("python-check", f"{MAKE} python-check check-workflows"),
    build("go-check", f"{MAKE} go-check", "go-compile"),
    build("conformance-lint", f"{MAKE} conformance-lint", "runners", "go-check"),
    test("python", f"{MAKE} python-own PYTEST=\"-k 'not ({selection.python_alone()})'\""),
    test("faults", f"{MAKE} faults-quick"),
    test("power", f"{MAKE} test-power-quick"),
    test("archive", f"{MAKE} test-archive-quick"),
    test("go", f"{MAKE} --assume-old=go-compile go-own GO_SKIP='{selection.go_alone()}'", "go-compile"),
    test("c", f"{RELEASE} {MAKE} ffi-test FFI_MODES='compile plain asan valgrind'", "release"),
    test("python-suites", f"{MAKE} python-suite libraries-quick-python django-quick"),
    test("released", f"{MAKE} test-released-quick"),
    *rust_stages(LATER_RUST),
    test("rust-later", rust(",".join(ALL_RUST), only("later"), without("alone")), "test-programs"),
    test("equivalence", f"{MAKE} equivalence-quick"),
    test("interleaved", "python3 tests/sessions/interleaved/run.py"),
    test("packages", f"{RELEASE} {MAKE} package-test", "release"),
    test("c-threads", f"{RELEASE} {MAKE} ffi-threads", "release", "thread-sanitizer"),
    test("go-libraries", f"{MAKE} libraries-quick-go", "go-compile"),
    test(
        "unpatched-dqlite",
        f"export QUORATE_PATCHES=off; {rust('dqlite', modules(AROUND_WRITES), without('alone'))}",
        "test-programs",
    ),
    test(
        "old-dqlite",
        f"{OLD}; {rust('dqlite', modules(BY_VERSION), '--skip ed_transactions::', without('engine', 'alone'))}; "
        + rust("program", "any_engine::"),
        "test-programs",
    ),
    test(
        "portable",
        f"{AS_MACOS}; {CONFORMANCE} --timed no --language c --database postgres; "
        + rust("lib", modules(PORTABLE), "--skip linux_calls::", without("alone")),
        "runners",
        "test-programs",
    ),
    test("manual", f"{MAKE} manual-test picodata-recordings", "runners"),
    test("builds", f"{MAKE} test-sources"),
    test("rust-documentation", "cargo test --all-features --doc", "lint"),
    alone(
        "go-alone",
        f"{MAKE} --assume-old=go-compile go-own GO_RUN='{selection.go_alone()}' GO_FOLDERS='{selection.go_alone_folders()}'",
        "go-compile",
    ),
    *rust_alone(LATER_RUST),
    alone("large-work", "python3 tests/surface/large.py --megabytes 200"),
    alone("rust-later-alone", rust(",".join(ALL_RUST), selection.rust_in_both("later", "alone"), threads=1), "test-programs"),
    alone("python-alone", f"{MAKE} python-own PYTEST=\"-k '{selection.python_alone()}'\""),
    alone(
        "old-dqlite-alone",
        f"{OLD}; {rust('dqlite', only('alone', [f'tests/dqlite/{name}.rs' for name in BY_VERSION]), threads=1)}",
        "test-programs",
    ),
    alone(
        "portable-alone",
        f"{AS_MACOS}; {CONFORMANCE} --timed only --language c --database postgres; "
        + rust("lib", only("alone", [f"src/{name}" for name in PORTABLE]), "--skip linux_calls::", threads=1),
        "runners",
        "test-programs",
    ),
]

# These download from other hosts than the registries of packages.
ONLINE = [
    build("toolchains", f"{MAKE} check-toolchains"),
    build("advisories", "scripts/install-deps.sh check; scripts/check-advisories.sh"),
]

TIERS = {"test": TEST, "rest": REST, "online": ONLINE}
