"""With `early_answers`, only its commit proves what a transaction has read."""

from contextlib import nullcontext

import pytest
from cluster import loopback
from dqlite_testing import DqliteNodes

import quorate
from quorate.django._database import Database, options_of
from quorate.django._journal import Request
from quorate.django._session import Session


@pytest.mark.parametrize("is_early", [False, True])
def test_a_transaction_that_has_only_read_loses_its_leader(tmp_path, is_early):
    with DqliteNodes(tmp_path, loopback(), 1) as nodes:
        database = Database(nodes.url(), options_of(nodes.url(), {"early_answers": is_early}, []))
        session = Session(database)
        with database.pool, session.native:
            for sql in ("CREATE TABLE payment AS SELECT 1", "BEGIN IMMEDIATE", "SELECT count(*) FROM payment"):
                session.run(Request(sql, ()))
            nodes.kill(0)
            nodes.restart(0)
            with quorate.Pool(nodes.url()) as pool:
                pool.exec("DELETE FROM payment")
            with pytest.raises(quorate.OperationalError) if is_early else nullcontext():
                session.commit()
