"""Build the driver as a user has it, and the program in each language that compares it with its peers."""

import os
import subprocess
import sys
from pathlib import Path

from servers import ROOT

HERE = Path(__file__).resolve().parent
TARGET = ROOT / "target"
PREFIX = TARGET / "prefix"
# The libraries of the crate have no hash in their names, so another workspace would replace those that `make install` packs.
RUST_TARGET = TARGET / "peers/rust"
# Where programs find the library, and Python its package.
ENVIRONMENT = {
    "PKG_CONFIG_PATH": str(PREFIX / "lib/pkgconfig"),
    "LD_LIBRARY_PATH": str(PREFIX / "lib"),
    "QUORATE_LIBRARY": str(PREFIX / "lib/libquorate.so"),
    "PYTHONPATH": str(ROOT / "bindings/python/src"),
    # Otherwise libpq looks for a Kerberos ticket before each connection.
    "PGGSSENCMODE": "disable",
}
# Go downloads this version if the installed one is older.
GO = "go1.27.5+auto"


def run(*command, **options):
    subprocess.run([str(part) for part in command], check=True, stdout=sys.stderr, **options)


def build_library():
    """Build and install the library and the program that runs the dqlite node, and build the Rust program.

    One command builds all three, so that the driver and its dependencies are compiled only once.
    """
    packages = ["--package", "quorate", "--package", "quorate-peers"]
    run("cargo", "build", "--release", "--quiet", "--target-dir", RUST_TARGET, *packages, cwd=HERE / "rust")
    engine = RUST_TARGET / "release/engine"
    if not engine.is_symlink():
        engine.symlink_to(TARGET / "engine")
    places = {"TARGET_DIR": str(RUST_TARGET), "PREFIX": str(PREFIX), "DESTDIR": "", "CARGO_PROFILE": "release"}
    run("sh", "scripts/install.sh", cwd=ROOT, env={**os.environ, **places})


def build_go(wait_for_library):
    """Build the Go program without go-dqlite's own SQLite, which nothing here needs."""
    program = TARGET / "peers/go"
    environment = {**os.environ, **ENVIRONMENT, "GOTOOLCHAIN": GO}
    # This does not need the library: it downloads Go, and compiles most of what the program imports.
    run("go", "build", "github.com/jackc/pgx/v5/stdlib", cwd=HERE / "go", env=environment)
    wait_for_library()
    run("go", "build", "-tags", "nosqlite3", "-o", program, ".", cwd=HERE / "go", env=environment)
    return [program]


def build_python(_):
    """Install the peers from PyPI, into an environment of their own."""
    python = TARGET / "peers/python/bin/python"
    if not python.exists():
        run(sys.executable, "-m", "venv", TARGET / "peers/python")
    run(python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", HERE / "python/requirements.txt")
    return [python, HERE / "python/measure.py"]


def build_rust(wait_for_library):
    wait_for_library()
    return [RUST_TARGET / "release/quorate-peers"]


def build_topology():
    """Build the project's own benchmark, which needs what the tests need. If this fails, running it shows why."""
    subprocess.run(["cargo", "bench", "--quiet", "--no-run", "--bench", "topology"], cwd=ROOT, stdout=sys.stderr)


LANGUAGES = {"go": build_go, "python": build_python, "rust": build_rust}
