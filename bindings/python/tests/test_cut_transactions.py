"""An exception of a signal handler leaves no transaction of the driver open, in which later writes would be lost."""

import itertools
import os
import sys
from contextlib import closing, suppress

import pytest
import quorate

INSERT = "INSERT INTO cut VALUES (?)"


class Stop(BaseException):
    pass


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


def is_cut(call, db, place):
    """Raise where the package enters a function, as a handler may."""
    places, package = itertools.count(), os.path.dirname(quorate.__file__)

    def trace(frame, *_):
        is_ours = frame.f_code.co_filename.startswith(package) and frame.f_code.co_name not in ("__del__", "<genexpr>")
        # Python runs no handler where it throws an exception into a generator, and would skip its `except` for this one.
        is_thrown = frame.f_code.co_name == "transaction" and sys.exc_info()[0] is KeyError
        if is_ours and not is_thrown and next(places) == place:
            raise Stop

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
def test_a_call_that_is_cut_anywhere_leaves_no_transaction(db, name):
    place = 0
    while is_cut(CALLS[name], db, place):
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
