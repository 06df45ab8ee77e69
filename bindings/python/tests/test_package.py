"""The wheel in a clean environment, and the examples."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

import programs
from clusters import ROOT

EXAMPLES = ROOT / "examples/python"
SAID = {"dqlite": "apple 3\npear 5\nnot written: constraint\n", "picodata": "1 apple\n2 pear\n"}


@pytest.fixture(scope="module")
def wheel() -> Path:
    found = list((ROOT / "target/wheels").glob("quorate-*.whl"))
    assert found, "there is no wheel: run make wheel"
    return found[0]


@pytest.fixture(scope="module")
def clean(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The interpreter of a new environment that contains the wheel and no compiler."""
    place = tmp_path_factory.mktemp("clean")
    subprocess.run([sys.executable, "-m", "venv", str(place / "venv")], check=True)
    python: Path = place / "venv/bin/python"
    command = [str(python), "-m", "pip", "install", "--quiet", "--no-index", "--disable-pip-version-check", str(wheel)]
    subprocess.run(command, check=True, env=bare(place))
    return python


def bare(place: Path) -> dict[str, str]:
    """Return variables that name neither the sources nor a library, and a PATH with the virtual environment alone."""
    return {"PATH": str(place / "venv/bin"), "HOME": str(place), "LC_ALL": "C.UTF-8"}


def without_library() -> dict[str, str]:
    """Return the environment variables of the tests, except the one that names the library to load."""
    return {name: value for name, value in os.environ.items() if name != "QUORATE_LIBRARY"}


@pytest.mark.parametrize("kind", ["dqlite", "picodata"])
def test_the_wheel_works_in_a_clean_environment(clean: Path, kind: str, request: pytest.FixtureRequest) -> None:
    url = request.getfixturevalue(kind)
    surroundings = bare(clean.parents[2])
    program = EXAMPLES / f"quickstart_{kind}.py"
    done = subprocess.run([clean, "-I", program, url], env=surroundings, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == (SAID[kind], "")
    asked = "import quorate._library as one; print(one._path())"
    path = subprocess.run([clean, "-I", "-c", asked], env=surroundings, capture_output=True, text=True, check=True)
    assert path.stdout.startswith(str(clean.parents[1])), "the library is not the wheel's"


def test_the_wheel_has_a_database_without_a_server(clean: Path, tmp_path: Path) -> None:
    program = programs.documented(0, tmp_path)
    done = subprocess.run([clean, "-I", "-c", program], env=bare(clean.parents[2]), capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("[('apple', 3)]\n", "")


def test_the_wheel_has_the_backend_for_django(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        assert "quorate/django/base.py" in archive.namelist()
        (metadata,) = (name for name in archive.namelist() if name.endswith(".dist-info/METADATA"))
        assert "Provides-Extra: django" in archive.read(metadata).decode()


def test_the_wheel_has_the_program(clean: Path, tmp_path: Path) -> None:
    url = f"dqlite://{tmp_path}/main?node_process=separate"
    program = "import quorate, sys; quorate.Pool(sys.argv[1]).exec('CREATE TABLE t AS SELECT 7 AS n')"
    subprocess.run([clean, "-I", "-c", program, url], env={}, check=True)
    command = ["quorate", "sql", "--format", "csv", url, "SELECT n FROM t"]
    done = subprocess.run(command, env=bare(clean.parents[2]), capture_output=True, text=True)
    assert (done.stdout.split(), done.stderr) == (["n", "7"], "")


def test_the_wheel_has_an_engine_that_needs_only_libc(clean: Path, tmp_path: Path) -> None:
    (package,) = clean.parents[1].glob("lib/*/site-packages/quorate")
    engine = package / "engine"
    assert "LGPL" in (engine / "licenses/dqlite").read_text("utf-8")
    assert (engine / "licenses/GPL-3").exists()
    assert list(engine.glob("licenses/source/dqlite_*.orig.tar.*"))
    program = """if True:
        import quorate, sys
        with quorate.connect(sys.argv[1], node_process="caller") as connection:
            connection.execute("CREATE TABLE t (a)")
            assert connection.execute("INSERT INTO t VALUES (7) RETURNING a").fetchall() == [(7,)]
            count = f"SELECT count(*) FROM t WHERE a IN ({','.join('?' * 10_000)})"
            assert connection.execute(count, list(range(10_000))).fetchall() == [(1,)]
        print(open("/proc/self/maps").read())
    """
    command = [str(clean), "-I", "-c", program, f"dqlite://{tmp_path}/main"]
    mapped = subprocess.run(command, env={}, stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    files = {Path(word) for word in mapped if Path(word).name.startswith(("libdqlite", "libraft", "libsqlite3"))}
    assert files == set()


def test_the_wheel_has_its_tags_and_files(wheel: Path) -> None:
    name, _, python, abi, platform = wheel.stem.split("-")
    assert (name, python, abi) == ("quorate", "py3", "none")
    # The older name of the same platform may precede it.
    platform = platform.split(".")[-1]
    assert platform.startswith("manylinux_2_")
    with zipfile.ZipFile(wheel) as content:
        names = content.namelist()
        library = content.read("quorate/libquorate.so") + content.read("quorate/quorate")
    assert "quorate/py.typed" in names
    # The glibc version in the tag is the newest one that the library requires.
    needed = platform.split("_")[1:3]
    assert f"GLIBC_{'.'.join(needed)}".encode() in library
    for newer in range(int(needed[1]) + 1, 60):
        assert f"GLIBC_2.{newer}\0".encode() not in library


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The package as pip finds it at a git address: two folders below the crate."""
    place = tmp_path_factory.mktemp("sources")
    kept = shutil.ignore_patterns("target", ".git", ".*_cache", "__pycache__", "*.egg-info", "build")
    shutil.copytree(ROOT, place / "quorate", ignore=kept)
    return place / "quorate/bindings/python"


def test_an_installation_from_source_needs_rust(sources: Path) -> None:
    command = [sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", sources, sources]
    done = subprocess.run(command, env=bare(sources), capture_output=True, text=True)
    assert done.returncode != 0
    assert "can't find Rust compiler" in done.stdout + done.stderr


def test_an_sdist_has_the_sources_of_the_library(sources: Path) -> None:
    subprocess.run([sys.executable, "setup.py", "--quiet", "sdist"], cwd=sources, check=True, env=without_library())
    (made,) = (sources / "dist").glob("quorate-*.tar.gz")
    with tarfile.open(made) as archive:
        names = {name.partition("/")[2] for name in archive.getnames()}
    assert {"setup.py", "src/quorate/__init__.py", "crate/Cargo.toml", "crate/Cargo.lock", "crate/src/lib.rs"} <= names
    assert {"crate/engine/build.sh", "crate/engine/sources/sqlite/sqlite3.c"} <= names


@pytest.mark.parametrize("kind", ["dqlite", "picodata"])
def test_the_examples_run(kind: str, request: pytest.FixtureRequest) -> None:
    url = request.getfixturevalue(kind)
    program = EXAMPLES / f"quickstart_{kind}.py"
    done = subprocess.run([sys.executable, program, url], env=os.environ, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == (SAID[kind], "")


def test_the_example_of_a_cluster_runs(dqlite: str) -> None:
    program = EXAMPLES / "cluster_dqlite.py"
    done = subprocess.run([sys.executable, program, dqlite], env=os.environ, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("1 voter\n2 voter\n3 voter\n[('fruit',)]\n", "")


def test_the_example_of_many_rows_runs(dqlite: str, tmp_path: Path) -> None:
    file = tmp_path / "fruit.csv"
    file.write_text("name,n\n" + "".join(f"fruit {i},{i}\n" for i in range(3000)), encoding="utf-8")
    command = [sys.executable, EXAMPLES / "load.py", dqlite, file]
    done = subprocess.run(command, env=os.environ, capture_output=True, text=True)
    assert done.stdout.startswith("3000 rows in "), done.stderr
