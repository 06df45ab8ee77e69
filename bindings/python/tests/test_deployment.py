"""Settings of a program, and limits of its process, that must not pass in silence."""

from __future__ import annotations

import fcntl
import os
from contextlib import suppress
from ctypes import byref
from pathlib import Path

import pytest
import quorate
from quorate import _declarations as c
from quorate._config import configured
from quorate._errors import invoke
from quorate._library import library
from quorate._owner import PoolHandle

import programs


@pytest.mark.parametrize(
    "place", ["dqlite://{}/app", "postgres://u@{}/?sslmode=disable", "postgres://u@{}/", "host={1} user=u sslmode=require"]
)
def test_a_verifier_is_refused_where_it_would_not_be_asked(place: str, tmp_path: Path) -> None:
    refuse = c.VerifyFn(lambda *_: 0)
    with configured(place.format(programs.address(), tmp_path), {}, None, None) as config:
        invoke(library.quorate_config_set_tls_verifier, config, refuse, None, c.DestroyFn())
        with pytest.raises(quorate.Error, match="a verifier has no effect"):
            invoke(library.quorate_pool_open_config, config, byref(PoolHandle()))


@pytest.mark.parametrize("option", ["sslrootcert", "sslcert", "sslkey", "sslservername"])
def test_dqlite_takes_no_certificate_without_a_mode(option: str, dqlite: str, tmp_path: Path) -> None:
    for url in (dqlite, f"dqlite://{tmp_path}/main?node_linger=0&address={programs.address()}"):
        with pytest.raises(quorate.Error, match=f"{option} has no effect.*verify-ca"):
            quorate.Pool(url, **{option: "name"})
    quorate.connect(dqlite, sslmode="disable", **{option: "name"}).close()


def test_the_node_has_stopped_when_an_exception_has_left_the_block(tmp_path: Path) -> None:
    directory = os.open(tmp_path, os.O_RDONLY)
    with suppress(KeyError), quorate.Pool(f"dqlite://{tmp_path}/main") as pool:
        pool.exec("CREATE TABLE t (n)")
        raise KeyError
    fcntl.flock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(directory)


def test_a_limit_on_the_size_of_files_is_named(tmp_path: Path) -> None:
    program = """
        import resource, sys, quorate
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))
        try:
            quorate.Pool(f"dqlite://{sys.argv[1]}/main", log=print).close()
        except quorate.Error as error:
            print(error)
    """
    assert "raise `ulimit -f`" in programs.run(program, tmp_path, timeout=120)
