"""An exception of a signal handler leaves no transaction of the driver open, in which later writes would be lost."""

import itertools
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
import quorate

INSERT = "INSERT INTO cut VALUES (?)"


class Stop(BaseException):
    pass


class Refused(Stop, quorate.ProgrammingError):
    """As from a handler that uses a connection."""


@pytest.fixture(params=["dqlite", "picodata"])
def db(request):
    with closing(quorate.connect(request.getfixturevalue(request.param), autocommit=True)) as connection:
        connection.executescript("DROP TABLE IF EXISTS cut; CREATE TABLE cut (n INTEGER)")
        yield connection


def block(db, **options):
    with db.transaction(**options):
        db.execute(INSERT, [1])
        db.execute(INSERT, [-1])


def failed_block(db):
    with suppress(KeyError), db.transaction():
        db.execute(INSERT, [1])
        raise KeyError


def undone_inner_block(db):
    with db.transaction(), suppress(Stop), db.transaction(force_rollback=True):
        db.execute(INSERT, [1])


def is_cut(call, db, place, error):
    """Raise where the package enters a function, as a handler may."""
    places, package = itertools.count(), os.path.dirname(quorate.__file__)

    def trace(frame, *_):
        is_ours = frame.f_code.co_filename.startswith(package) and frame.f_code.co_name not in ("__del__", "<genexpr>")
        # Python runs no handler where it throws an exception into a generator, and would skip its `except` for this one.
        is_thrown = frame.f_code.co_name == "transaction" and sys.exc_info()[0] is KeyError
        if is_ours and not is_thrown and next(places) == place:
            raise error("cut")

    before = sys.gettrace()
    with suppress(Stop):
        sys.settrace(trace)
        call(db)
    sys.settrace(before)
    return next(places) > place


CALLS = {
    "block": block,
    "undone block": lambda db: block(db, force_rollback=True),
    "failed block": failed_block,
    "undone inner block": undone_inner_block,
    "executemany": lambda db: db.executemany(INSERT, [(1,), (-1,)]),
}


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("name", CALLS)
@pytest.mark.parametrize("error", [Stop, Refused])
def test_a_call_that_is_cut_anywhere_leaves_no_transaction(db, name, error):
    place = 0
    while is_cut(CALLS[name], db, place, error):
        assert not db.in_transaction, place
        db.commit()
        assert not db.execute("SELECT sum(n) FROM cut").fetchall()[0][0], place
        place += 1
    assert place > 30


def test_the_commit_of_a_generator_has_all_its_rows(db):
    def rows():
        yield from zip(range(1100))
        db.commit()
        raise Stop

    with pytest.raises(Stop):
        db.executemany(INSERT, rows())
    assert db.execute("SELECT count(*) FROM cut").fetchall() == [(1100,)]


def test_a_cut_begin_leaves_the_transaction_of_the_next_thread(dqlite):
    def stop(*_):
        begins.append(workers.submit(db.begin, "deferred"))
        # So that the thread is the next in line.
        time.sleep(0.05)
        raise Stop

    begins, before = [], signal.signal(signal.SIGUSR1, stop)
    holder, db = (quorate.connect(dqlite, autocommit=True, busy_timeout="20s") for _ in range(2))
    try:
        with closing(holder), closing(db), ThreadPoolExecutor(1) as workers:
            holder.execute("BEGIN IMMEDIATE")
            for _ in range(8):
                with pytest.raises(Stop):
                    threading.Timer(0.1, signal.pthread_kill, [threading.get_ident(), signal.SIGUSR1]).start()
                    db.begin("immediate")
                begins.pop().result()
                assert db.in_transaction
                db.rollback()
            holder.rollback()
    finally:
        signal.signal(signal.SIGUSR1, before)
