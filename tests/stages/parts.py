"""The parts of `make release-check`: all checks that do not run for each change. The commands find their seed in $SEED.

Those of `GATE` have to pass on the code that is released. The others run in rotation.
"""

from __future__ import annotations

from typing import NamedTuple

import selection
from scheduler import Kind, Stage
from selection import ROOT
from stages import BASE, BUILDS, CONFORMANCE, LATER_PROGRAMS, MAKE, OLD, ONLINE, STOCK_DQLITE, alone, build, rust_tests, test

UPSTREAM = f"QUORATE_TEST_LIBDQLITE={ROOT}/target/engine-upstream/libdqlite.so.0"
AS_MACOS = "QUORATE_PORTABLE=calls"
# With so small a cache, nodes read their pages from files.
ON_DISK = "QUORATE_TEST_DISK=20000"
# The campaign of all owners of memory, in the smaller cgroup and with the quota that the manual advises.
MEMORY = "PYTEST='--long -s -k \"test_all_owners and 256-auto\"'"
RELEASES = [line.split() for line in (ROOT / "tests/released/releases.txt").read_text("utf-8").splitlines()]


class Part(NamedTuple):
    stages: list[Stage]
    # Whether it runs tests on stock nodes, of which some need the engine.
    may_skip: bool = False


def campaign(arguments: str, *needs: str) -> Stage:
    """Return a stage that runs make. The first word is the target."""
    return Stage(arguments.split()[0], Kind.CAMPAIGN, f"make --no-print-directory {arguments}", needs)


def targets(*commands: str, may_skip: bool = False) -> Part:
    """Return a part that runs these one after the other, and not without the engine."""
    return Part([campaign("engine"), *(campaign(command, "engine") for command in commands)], may_skip)


RELEASE = build("release", "make --no-print-directory build", "engine")

PARTS = {
    "packages": Part([*BASE, RELEASE, test("packages", f"{MAKE} package-test", "release")]),
    "packages-lto": targets("package-test CARGO_PROFILE=dist"),
    "c": Part(
        [
            *BASE,
            RELEASE,
            build("thread-sanitizer", "scripts/install-deps.sh nightly-rust; sh ffi-tests/threads-library.sh"),
            test("c-installed", f"{MAKE} ffi-test FFI_MODES='compile plain asan valgrind'", "release"),
            test("c-threads", f"{MAKE} ffi-threads", "release", "thread-sanitizer"),
        ]
    ),
    # These have fixed seeds, for which they are known to reach their paths.
    "short-campaigns": Part(
        [
            *BASE,
            build("campaign-clients", "make --no-print-directory faults-clients", "library", "engine"),
            test("faults", f"{MAKE} faults-quick", "campaign-clients"),
            test("power", f"{MAKE} test-power-quick"),
            test("equivalence", f"{MAKE} equivalence-quick"),
            test("interleaved", "python3 tests/sessions/interleaved/run.py"),
            alone("large-work", "python3 tests/surface/large.py --megabytes 200"),
        ]
    ),
    "short-suites": Part(
        [
            *BASE,
            test("python-suites", f"{MAKE} python-suite libraries-quick-python django-quick"),
            test("go-libraries", f"{MAKE} libraries-quick-go"),
        ]
    ),
    "other-systems": Part(
        [
            *BUILDS,
            LATER_PROGRAMS,
            STOCK_DQLITE,
            rust_tests("old-dqlite-program", Kind.TEST, ["program"], lambda name: selection.is_in(name, "any_engine"), OLD),
            rust_tests("unpatched-dqlite", Kind.TEST, ["dqlite"], selection.is_around_writes, UPSTREAM, "stock-dqlite"),
            test("portable", f"{AS_MACOS} {CONFORMANCE} --timed no --language c --database postgres", "runners"),
            rust_tests("portable-lib", Kind.TEST, ["lib"], selection.is_portable, AS_MACOS),
            rust_tests("old-dqlite-alone", Kind.ALONE, ["dqlite"], selection.depends_on_version, OLD),
            alone("portable-alone", f"{AS_MACOS} {CONFORMANCE} --timed only --language c --database postgres", "runners"),
            rust_tests("portable-lib-alone", Kind.ALONE, ["lib"], selection.is_portable, AS_MACOS),
        ]
    ),
    "online": Part(ONLINE),
    "builds": Part([*BASE, test("builds", f"{MAKE} test-sources")]),
    "installs": targets("test-installs"),
    "interfaces": targets("check-released"),
    "upgrade": targets("test-upgrades"),
    "long": targets("test-long"),
    "simulation": Part([campaign("simulation")]),
    "raft": targets("simulation-raft"),
    "schedules": targets("schedules"),
    "pauses": targets("faults-operator QUORATE_TEST_PAUSES=50", "faults DATABASE=dqlite QUORATE_TEST_PAUSES=50"),
    "faults": targets("faults", "faults-operator", "faults-replicas"),
    "disk": targets(f"faults DATABASE=dqlite {ON_DISK}", f"faults-operator {ON_DISK}", f"faults-replicas {ON_DISK}"),
    "memory": targets(f"limits {MEMORY}"),
    "memory-disk": targets(f"limits {MEMORY} {ON_DISK}"),
    "liveness": targets("faults-liveness"),
    "damage": targets("test-damage"),
    "power-single": targets("test-power-single"),
    "power-cluster": targets("test-power-cluster"),
    "power-xfs": targets("test-power-xfs"),
    "power-btrfs": targets("test-power-btrfs"),
    "archive": targets("test-archive"),
    "archive-campaign": targets("archive-campaign"),
    "offsite": targets("test-offsite"),
    "vfs-languages": targets("test-vfs-languages"),
    "bystanders": targets("bystanders"),
    "limits": targets("limits PYTEST='--long -s -k \"not test_campaign and not test_disk\"'"),
    "limits-campaign": targets("limits PYTEST='--long -s -k test_campaign'"),
    "limits-disk": targets("limits PYTEST='--long -s -k test_disk'"),
    "recovery": targets("recovery"),
    "harmless": targets("harmless"),
    "soak": targets("soak MINUTES=30"),
    "equivalence": targets("equivalence"),
    "sessions": targets("sessions"),
    "interleaved": Part([*BASE, test("interleaved", "python3 tests/sessions/interleaved/run.py --programs 500 --first $SEED")]),
    "open-results": targets("open-results"),
    "sessions-go": targets("sessions-go"),
    "logins": targets("test-logins"),
    "fuzz": Part([campaign("fuzz")]),
    "old-engine": targets("test-old-engine", may_skip=True),
    "portable": targets("test-portable"),
    "dqlite": targets("test-dqlite"),
    "upstream": targets("test-dqlite-upstream", "test-upstream"),
    "asan": targets("test-asan"),
    "tsan": targets("test-tsan"),
    "libraries": targets("libraries"),
    "go-suites": targets("suite-xorm", "matrix-go"),
    "sqlite3-suites": targets("suites-sqlite3", "suite-cpython"),
    "values": targets("suite-psycopg", "suite-orm-values"),
    "sqlalchemy-postgresql": targets("suite-sqlalchemy DIALECTS=postgresql+quorate"),
    "sqlalchemy-sqlite": targets("suite-sqlalchemy DIALECTS='sqlite+quorate quorate+dqlite'"),
    **{f"django-{name}": targets(f"suite-django DJANGO_RELEASE={name}") for name in ("long-term", "newest")},
}

# At most two hours on two cores. The quick parts come first, so that a candidate fails early.
GATE = [
    *("interfaces", "schedules", "raft", "upgrade"),
    *("faults", "disk", "memory", "memory-disk", "power-cluster", "packages", "asan", "tsan"),
]
