"""Programs outside the checkout get the engine from the crate, the sdist and a git address. `make test-installs` runs these."""

import os
import re
import shutil
import subprocess
import sys
import tarfile

import pytest
from conftest import ROOT

SQLITE = re.search(r"^sqlite (\S+)", (ROOT / "engine/versions").read_text(), re.M)[1]
# The system's libdqlite has another SQLite.
RUST = """
fn main() -> quorate::Result<()> {
    let pool = quorate::Pool::open(&std::env::args().nth(1).unwrap())?;
    println!("{}", pool.query_row::<String>("SELECT sqlite_version()", ())?);
    print!("{}", std::fs::read_to_string("/proc/self/maps").unwrap());
    Ok(())
}
"""
PYTHON = """
import quorate, sys
with quorate.connect(sys.argv[1]) as connection:
    print(connection.execute("SELECT sqlite_version()").fetchone()[0])
    print(open("/proc/self/maps").read())
"""
PLUGIN = """
#[unsafe(no_mangle)]
pub extern "C" fn plugin_is_ready() -> bool {
    quorate::Config::parse("dqlite://127.0.0.1:9001/app").is_ok()
}
"""


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def environment(sources, site, tmp_path):
    """That of a user with an empty cache, for whom no host has the sources."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("QUORATE_", "ENGINE"))}
    objects = tmp_path / "cache"
    # The objects spare each test two minutes. test_two_builds compiles them.
    shutil.copytree(sources.parent / "objects", objects / "objects")
    return kept | {
        "XDG_CACHE_HOME": str(tmp_path / "empty"),
        "QUORATE_ENGINE_CACHE": str(objects),
        "DEBIAN_MIRROR": f"{site.url}/debian",
        "CARGO_TARGET_DIR": str(ROOT / "target/installs"),
        "CARGO_PROFILE_DEV_DEBUG": "false",
        "CARGO_PROFILE_RELEASE_DEBUG": "false",
        "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0",
    }


@pytest.fixture(scope="module")
def packages(sources, tmp_path_factory):
    folder = tmp_path_factory.mktemp("packages")
    run("sh", ROOT / "scripts/source-packages.sh", folder)
    return folder


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """The address of a repository with the files of the working tree."""
    folder = tmp_path_factory.mktemp("repository")
    for name in run("git", "ls-files", "--cached", "--others", "--exclude-standard", cwd=ROOT).splitlines():
        if (ROOT / name).exists():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name, follow_symlinks=False)
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for command in (["init"], ["add", "."], ["commit", "--message", "All files"]):
        run(*git, *command)
    return f"file://{folder}"


def serve_as_mirror(site, archives):
    for file, folder in re.findall(r"^\w+ \S+ (\S+) \w{64}\n    debian:(.*)", (ROOT / "engine/versions").read_text(), re.M):
        site.put(f"debian/{folder}/{file}", (archives / file).read_bytes())


def test_the_client_builds_from_vendored_crates_and_refuses_an_embedded_database(packages, environment, tmp_path):
    (crate,) = packages.glob("quorate-client-*.crate")
    with tarfile.open(crate) as archive:
        assert not [name for name in archive.getnames() if re.search(r"/(build\.rs|src/embedded|src/ffi)|\.c$", name)]
        archive.extractall(tmp_path)
    project = tmp_path / "program"
    (project / "src").mkdir(parents=True)
    (project / ".cargo").mkdir()
    shutil.copy(ROOT / "Cargo.lock", project)
    (project / "Cargo.toml").write_text(
        '[package]\nname = "client"\nedition = "2024"\n'
        f'[dependencies]\nquorate = {{ package = "quorate-client", path = "{tmp_path / crate.stem}" }}\n'
    )
    program = 'fn main() { println!("{}", quorate::Pool::open("dqlite://./data/main").unwrap_err()) }'
    (project / "src/main.rs").write_text(program)
    run("cargo", "vendor", cwd=project, env=environment)
    (project / ".cargo/config.toml").write_text('source.crates-io.replace-with = "here"\nsource.here.directory = "vendor"\n')
    assert "has no embedded databases" in run("cargo", "run", "--quiet", "--frozen", cwd=project, env=environment)
    assert not (project / "data").exists()


@pytest.mark.parametrize("origin", ["crate", "git"])
def test_a_rust_program_has_the_engine_inside(origin, request, environment, site, archives, tmp_path):
    if origin == "crate":
        (crate,) = request.getfixturevalue("packages").glob("quorate-[0-9]*.crate")
        assert crate.stat().st_size < 10 * 2**20, "the registry takes no more"
        with tarfile.open(crate) as archive:
            archive.extractall(tmp_path)
        dependency = f'path = "{tmp_path / crate.stem}"'
    else:
        serve_as_mirror(site, archives)
        dependency = f'git = "{request.getfixturevalue("repository")}"'
    project = tmp_path / "program"
    (project / "src").mkdir(parents=True)
    shutil.copy(ROOT / "Cargo.lock", project)
    (project / "Cargo.toml").write_text(
        '[package]\nname = "program"\nedition = "2024"\n[lib]\nname = "plugin"\ncrate-type = ["cdylib"]\n'
        f"[dependencies]\nquorate = {{ {dependency}, default-features = false }}\n"
    )
    (project / "src/main.rs").write_text(RUST)
    (project / "src/lib.rs").write_text(PLUGIN)
    run("cargo", "build", *(["--offline"] if origin == "crate" else []), cwd=project, env=environment)
    assert bool(site.asked) == (origin == "git")

    program = shutil.copy(ROOT / "target/installs/debug/program", tmp_path / "alone")
    version, maps = run(program, f"dqlite://{tmp_path}/data/main", env={}).split("\n", 1)
    assert version == SQLITE
    assert "libdqlite" not in maps
    # A library that depends on the crate keeps its own name.
    assert "SONAME" not in run("readelf", "--dynamic", ROOT / "target/installs/debug/libplugin.so")


@pytest.mark.parametrize("origin", ["sdist", "git"])
def test_python_from_source_has_the_engine_inside(origin, request, environment, site, archives, tmp_path):
    if origin == "sdist":
        (wanted,) = request.getfixturevalue("packages").glob("*.tar.gz")
    else:
        serve_as_mirror(site, archives)
        wanted = f"git+{request.getfixturevalue('repository')}#subdirectory=bindings/python"
    run(sys.executable, "-m", "venv", tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    run(python, "-m", "pip", "install", "--no-cache-dir", wanted, env=environment)
    assert bool(site.asked) == (origin == "git")

    version, maps = run(python, "-I", "-c", PYTHON, f"dqlite://{tmp_path}/data/main", env={}).split("\n", 1)
    (engine,) = (tmp_path / "venv/lib").resolve().glob("*/site-packages/quorate/engine")
    assert version == SQLITE
    assert "libdqlite" not in maps
    assert (engine / "licenses/dqlite").exists()


def test_two_builds_give_the_same_bytes(checkout, archives, tmp_path):
    shutil.copy(ROOT / "engine/versions", checkout.versions)
    done = checkout.run("build.sh", tmp_path / "engine", QUORATE_ENGINE_SOURCES=archives)
    assert done.returncode == 0, done.stderr
    run("diff", "--recursive", tmp_path / "engine", ROOT / "target/engine")
