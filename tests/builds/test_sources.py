"""Where the sources of the engine come from, and what is refused."""

import hashlib
import itertools
import os
import re
import shutil
import subprocess

import pytest
from conftest import ROOT

RIGHT, WRONG = b"the right bytes", b"the wrong bytes"
REMOTE = ["debian/pool/part/part.tar", "upstream/v1.tar", "snapshot/0123"]


@pytest.fixture
def small(checkout):
    """A checkout with one small source."""
    url = checkout.site.url
    entry = f"part 1 part.tar {hashlib.sha256(RIGHT).hexdigest()}\n    debian:pool/part\n"
    checkout.versions.write_text(f"{entry}    {url}/{REMOTE[1]}\n    {url}/{REMOTE[2]}\n")
    return checkout


@pytest.mark.parametrize(("cached", "mirror", "upstream", "snapshot"), [*itertools.product([None, WRONG, RIGHT], repeat=4)])
def test_the_first_place_with_the_right_bytes_is_taken(small, tmp_path, cached, mirror, upstream, snapshot):
    if cached:
        (small.cache / "archives").mkdir(parents=True)
        (small.cache / "archives/part.tar").write_bytes(cached)
    for path, content in zip(REMOTE, [mirror, upstream, snapshot]):
        if content:
            small.site.put(path, content)
    done = small.run("fetch.sh", tmp_path / "out")
    places = [cached, mirror, upstream, snapshot]
    tried = places[: places.index(RIGHT) + 1] if RIGHT in places else places
    assert list(dict.fromkeys(small.site.asked)) == [f"/{path}" for path in REMOTE[: len(tried) - 1]]
    assert done.stderr.count("is refused: its SHA-256") == tried.count(WRONG)
    if RIGHT in places:
        assert (done.returncode, (tmp_path / "out/part.tar").read_bytes()) == (0, RIGHT)
    else:
        assert (done.returncode, list((tmp_path / "out").iterdir())) == (3, [])
        assert "QUORATE_ENGINE_SOURCES" in done.stderr


def test_a_named_folder_comes_first_and_is_not_passed_over(small, tmp_path):
    small.site.put(REMOTE[0], RIGHT)
    named = small.root / "my sources"
    assert "not a folder" in small.run("fetch.sh", tmp_path / "out", QUORATE_ENGINE_SOURCES=named).stderr
    named.mkdir()
    for content, status in [(RIGHT, 0), (WRONG, 1)]:
        (named / "part.tar").write_bytes(content)
        assert small.run("fetch.sh", tmp_path / "out", QUORATE_ENGINE_SOURCES=named.name).returncode == status
    assert small.site.asked == []


def test_nothing_is_fetched_for_an_offline_cargo(small, tmp_path):
    assert small.run("fetch.sh", tmp_path / "out", CARGO_NET_OFFLINE="true").returncode == 3
    assert small.site.asked == []


def test_the_password_of_a_mirror_is_not_shown(small, tmp_path):
    mirror = small.site.url.replace("://", "://user:hidden@")
    done = small.run("fetch.sh", tmp_path / "out", DEBIAN_MIRROR=mirror)
    assert done.returncode == 3
    assert "hidden" not in done.stdout + done.stderr


def entries():
    return re.findall(r"^(\w+) \S+ (\S+) \w{64}\n((?:    .*\n)+)", (ROOT / "engine/versions").read_text(), re.M)


@pytest.mark.parametrize("file", [file for _, file, _ in entries()])
def test_a_source_with_one_changed_byte_is_refused(checkout, archives, tmp_path, file):
    shutil.copytree(archives, tmp_path / "named")
    content = bytearray((archives / file).read_bytes())
    # In gzip, this is a byte of the time, which no program that unpacks it would notice.
    content[5] ^= 1
    (tmp_path / "named" / file).write_bytes(content)
    done = checkout.run("beside.sh", "true", QUORATE_ENGINE_SOURCES=tmp_path / "named")
    assert done.returncode == 1
    assert f"{file} is refused" in done.stderr


def test_the_lasting_addresses_alone_give_the_pinned_tree(checkout, archives, tmp_path):
    for _, file, places in entries():
        content, last = (archives / file).read_bytes(), places.split()[-1]
        # Debian's snapshots name a file by its SHA-1.
        assert last.endswith(f"/file/{hashlib.sha1(content).hexdigest()}")
        checkout.site.put(last.removeprefix("https://"), content)
    done = checkout.run("sources.sh")
    assert done.returncode == 0, done.stderr
    # A tree that was changed in the cache is unpacked again.
    (changed,) = checkout.cache.glob("sources-*/dqlite/src/fsm.c")
    before = changed.read_bytes()
    changed.write_bytes(before + b"\n")
    assert checkout.run("sources.sh").returncode == 0
    assert changed.read_bytes() == before


@pytest.fixture
def packed(checkout, sources):
    """A checkout with the sources inside, as the crate has them."""
    shutil.copytree(sources, checkout.root / "engine/sources")
    return checkout


def test_a_changed_byte_in_the_sources_of_a_package_is_refused(packed, tmp_path):
    assert packed.run("sources.sh").returncode == 0
    with open(packed.root / "engine/sources/lz4/lib/lz4.c", "r+b") as file:
        file.write(b" ")
    done = packed.run("build.sh", tmp_path / "engine")
    assert (done.returncode, packed.site.asked) == (1, [])
    assert "is refused" in done.stderr


def test_without_the_sources_no_command_runs_in_vain(checkout):
    done = checkout.run("beside.sh", "echo", "compiled")
    assert (done.returncode, done.stdout) == (3, "")
    assert all(cure in done.stderr for cure in ("dqlite_1.", "QUORATE_ENGINE_SOURCES"))


@pytest.mark.parametrize("command", [0, 3])
@pytest.mark.parametrize("engine", [0, 1])
def test_a_command_runs_while_the_engine_is_built_and_either_can_fail(packed, engine, command):
    # Neither side gets past the pipe without the other.
    os.mkfifo(packed.root / "meeting")
    (packed.root / "engine/build.sh").write_text(f"#!/bin/sh\ntimeout 60 cat meeting && exit {engine}")
    done = packed.run("beside.sh", "timeout", "60", "sh", "-c", f"echo they met >meeting; exit {command}")
    assert "they met" in done.stderr
    assert done.returncode == (engine or command)


def test_the_engine_exports_only_what_rust_calls():
    archive = ROOT / "target/engine/libquorate-engine.a"
    listed = subprocess.check_output(["nm", "-g", "--defined-only", "-j", archive], text=True)
    called = re.findall(r"^    (?!pub\()(\w+)\(", (ROOT / "src/embedded/node/engine/calls.rs").read_text(), re.M)
    assert sorted(listed.split()) == sorted(f"quorate_engine_{name}" for name in [*called, "sqlite3_randomness"])


def test_a_damaged_library_in_the_cache_is_built_again(packed, sources, tmp_path):
    shutil.copytree(sources.parent / "objects", packed.cache / "objects")
    assert packed.run("build.sh", tmp_path / "engine").returncode == 0
    whole = (tmp_path / "engine/libquorate-engine.a").read_bytes()
    for file in (*packed.cache.glob("library-*/libquorate-engine.a"), tmp_path / "engine/libquorate-engine.a"):
        file.write_bytes(whole[:500_000])
    assert packed.run("build.sh", tmp_path / "engine").returncode == 0
    assert (tmp_path / "engine/libquorate-engine.a").read_bytes() == whole


def test_a_damaged_object_in_the_cache_is_compiled_again(packed, sources, tmp_path):
    shutil.copytree(sources.parent / "objects", packed.cache / "objects")
    assert packed.run("build.sh", tmp_path / "whole").returncode == 0
    for library in packed.cache.glob("library-*/"):
        shutil.rmtree(library, ignore_errors=True)
    damaged = [file for file in packed.cache.glob("objects/*.o") if b"the turn is over" in file.read_bytes()]
    for file in damaged:
        file.write_bytes(file.read_bytes().replace(b"the turn is over", b"the turn is ovex"))
    assert damaged
    assert packed.run("build.sh", tmp_path / "engine").returncode == 0
    assert (tmp_path / "engine/libquorate-engine.a").read_bytes() == (tmp_path / "whole/libquorate-engine.a").read_bytes()


def test_a_warning_fails_only_the_build_of_a_developer(packed, sources, tmp_path):
    shutil.copytree(sources.parent / "objects", packed.cache / "objects")
    (packed.root / "engine/src/unused.c").write_text("static int unused;\n")
    assert packed.run("build.sh", tmp_path / "engine").returncode == 0
    done = packed.run("build.sh", tmp_path / "engine", ENGINE_WARNINGS="error")
    assert (done.returncode, "unused-variable" in done.stderr) == (1, True)
