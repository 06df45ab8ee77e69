"""The exception of a signal handler leaves a connection usable, at each place where Python runs handlers.

Random signals (test_signals.py) seldom meet a rare path. Here a trace function raises instead: on entering a function, after a
call, and in a loop.
"""

import pytest

import programs

PROGRAM = """
import dis, inspect, os, sys, quorate
from contextlib import suppress
from quorate import _decode

# Small results are to take the way of large ones.
_decode.Buffer.LARGEST = _decode.Buffer.USUAL
db = quorate.connect(":memory:", isolation_level=None)
db.executescript("CREATE TABLE t AS WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200) SELECT i FROM n")

def work():
    return {work}

class Stop(BaseException):
    pass

package, places = os.path.dirname(quorate.__file__), []
def stop_once(frame):
    place = frame.f_code.co_filename, frame.f_lineno, frame.f_lasti, frame.f_back.f_code.co_name
    if place not in seen:
        seen.add(place)
        places.append(place)
        raise Stop

def enter(frame, *_):
    if not frame.f_code.co_filename.startswith(package):
        return None
    stop_once(frame)
    last = ""
    def step(frame, event, _):
        nonlocal last
        before, last = last, dis.opname[frame.f_code.co_code[frame.f_lasti]] * (event == "opcode")
        if last and (before.startswith("CALL") or last == "JUMP_BACKWARD"):
            stop_once(frame)
        return step
    frame.f_trace, frame.f_trace_opcodes, frame.f_trace_lines = step, True, False
    return step

# Python reports and drops an exception that a handler raises in a finalizer.
sys.unraisablehook = id
seen, expected, count = set(), work(), None
while count != len(places):
    count, found = len(places), expected
    with suppress(Stop):
        try:
            sys.settrace(enter)
            found = work()
        finally:
            sys.settrace(None)
    try:
        db.rollback()
        assert found == expected == work()
    except BaseException:
        print(places[-1], file=sys.stderr)
        raise
print(count)
"""
WORKS = {
    "point": "db.execute('SELECT i FROM t WHERE i = ?', (7,)).fetchone(), db.in_transaction, db.commit()",
    "loop": "list(db.execute('SELECT i FROM t WHERE i > :i', dict(i=1)))",
    "large": "db.execute('SELECT zeroblob(300000)').fetchall()",
    "transaction": "db.execute('BEGIN').execute('SELECT 1').fetchall(), db.execute('UPDATE t SET i = i').rowcount, db.commit()",
    "many": "db.executemany('UPDATE t SET i = i WHERE i = ?', zip(range(5))).rowcount",
}


@pytest.mark.parametrize("name", WORKS)
def test_the_same_work_succeeds_afterwards(name):
    assert int(programs.run(PROGRAM.format(work=WORKS[name]), timeout=300)) > 50
