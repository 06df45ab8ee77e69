"""The SQL functions of a node beside Django's own on sqlite3, with generated arguments.

Where Django's gives a value, ours gives the same one. It may refuse arguments that Django's queries do not pass, and patterns
that it says it does not support. SUITE_CASES is the number of cases for each test, and SUITE_SEED the seed.
"""

from __future__ import annotations

import datetime
import os
import re
import sqlite3
import struct
import uuid
import zoneinfo
from collections import Counter
from contextlib import closing
from random import Random

import django
import programs
import pytest
from django.db.backends.sqlite3._functions import register

import quorate

CASES = int(os.environ.get("SUITE_CASES", 1500))
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Apia", "Europe/Dublin"]
OTHER_ZONES = ["America/Port-au-Prince", "Etc/GMT+5", "Etc/GMT-10", "UTC+03:30", "UTC-5:00", "-05", "+3:15", "Asia/Tokyo+01:00"]
# Moments at which one of the zones changes its offset, in UTC or on its clocks, and the ends of years and of Python's range.
EDGES = ["2024-03-31 02:00", "2024-10-27 02:00", "2024-03-10 02:00", "2024-11-03 06:00"]
EDGES += ["2011-12-30 10:00", "1945-05-24 00:00", "1918-03-31 07:00"]
EDGES += ["2021-01-03 23:00", "2024-12-30 00:00", "2400-03-26 01:00", "0001-01-02 00:00", "9999-12-31 00:00"]
DAYS = ["year", "quarter", "month", "week", "day"]
HOURS = ["hour", "minute", "second"]
PARTS = [*DAYS, "iso_year", "week_day", "iso_week_day"]
# Letters whose cases or classes are not what one expects, and the ends of lines.
LETTERS = "aaabbAB1_ -\n\nkKsS" + "\u212a\u017fiI\u0130\u0131é\u0301ßẞσςΣµ\u00b2\u0663\x1c\x85\u00a0\u203f\r漢\U0001f600"  # noqa: RUF001


class Failed(str):
    """The message of an error."""


@pytest.fixture
def random(request):
    return Random(f"{request.node.name} {os.environ.get('SUITE_SEED', 0)}")


@pytest.fixture(scope="module")
def node():
    with quorate.connect(":memory:", autocommit=True) as connection:
        yield connection


@pytest.fixture
def both(node):
    """A function that returns our value of a query, and Django's."""

    def value(connection, sql, parameters):
        try:
            return connection.execute(sql, parameters).fetchone()[0]
        except (quorate.ProgrammingError, sqlite3.Error, OverflowError) as error:
            assert "panicked" not in str(error) and "no such function" not in str(error), (sql, parameters)
            return Failed(error)

    with closing(sqlite3.connect(":memory:")) as reference:
        register(reference)
        yield lambda sql, parameters: (value(node, sql, parameters), value(reference, sql, parameters))


def verdict(ours, theirs):
    if isinstance(theirs, Failed):
        return "both fail" if isinstance(ours, Failed) else "only Django fails"
    return "refused" if isinstance(ours, Failed) else "equal" if repr(ours) == repr(theirs) else "different"


def moment(random):
    if random.random() < 0.3:
        return str(datetime.datetime.min + (datetime.datetime.max - datetime.datetime.min) * random.random())
    shift = datetime.timedelta(minutes=30 * random.randint(-4, 4) * random.choice([1, 1, 11]))
    fraction = datetime.timedelta(microseconds=random.choice([0, 0, -1, 250_000]))
    return str(datetime.datetime.fromisoformat(random.choice(EDGES)) + shift + fraction)


def text(random):
    return "".join(random.choices(LETTERS[:16] if random.random() < 0.6 else LETTERS, k=random.randint(0, 6)))


def integer(random):
    days = 86_400_000_000 * random.randint(-2, 2)
    return random.choice([random.randint(-9, 9), days, random.getrandbits(random.randint(1, 63))])


def real(random):
    (any_float,) = struct.unpack("d", struct.pack("Q", random.randrange(0x7FF << 52)))
    return random.choice([1, -1]) * random.choice([any_float, random.uniform(0, 100), 0.1, 3.0, 1e16, 1e-5, 5e-324, 0.0])


def call(random):
    """Return a function and arguments as Django's queries have them."""
    pick = random.choice
    zones = pick([(None, None), (pick(ZONES + OTHER_ZONES), "UTC"), (pick(ZONES + OTHER_ZONES), pick(ZONES))])
    first, second, duration = moment(random), moment(random), pick([1, -1]) * integer(random)
    operands = [pick([one, one[:10], duration, integer(random)]) for one in (first, second)]
    return pick(
        [
            ("django_date_extract", pick(PARTS), first[:10]),
            ("django_datetime_extract", pick(PARTS + HOURS), first, *zones),
            ("django_time_extract", pick([*HOURS, "microsecond"]), first[11:]),
            ("django_date_trunc", pick(DAYS), *pick([(first, *zones), (first[:10], None, None)])),
            ("django_datetime_trunc", pick(DAYS + HOURS), first, *zones),
            ("django_time_trunc", pick(HOURS), pick([first, first[11:]]), *zones),
            (pick(["django_datetime_cast_date", "django_datetime_cast_time"]), first, *zones),
            ("django_time_diff", first[11:], second[11:]),
            ("django_timestamp_diff", *pick([(first, second), (first[:10], second[:10])])),
            ("django_format_dtdelta", pick("+-"), *operands),
            ("django_format_dtdelta", pick("*/"), duration, pick([integer(random), real(random)])),
            (pick(["lpad", "rpad"]), text(random), random.randint(-3, 12), text(random)),
            ("repeat", text(random), random.randint(-1, 9)),
            (pick(["reverse", "md5", "sha1", "sha224", "sha256", "sha384", "sha512"]), text(random)),
            ("bitxor", duration, integer(random)),
            (pick(["cot", "sign"]), pick([duration, real(random)])),
        ]
    )


def damaged(random, value):
    if isinstance(value, str) and value and random.random() < 0.8:
        place = random.randrange(len(value))
        return value[:place] + random.choice(["", "", *"09 -+:.T_x\t\u0663"]) + value[place + random.randint(0, 3) :]
    return random.choice([None, None, "", 0, 7, 1.5, b"", b"2024-01-01", text(random)])


@pytest.mark.parametrize("is_damaged", [False, True])
def test_scalar_functions(both, random, is_damaged):
    counts = Counter()
    for _ in range(CASES):
        name, *arguments = call(random)
        if is_damaged:
            place = random.randrange(len(arguments))
            arguments[place] = damaged(random, arguments[place])
            if arguments[0] == "*" and isinstance(arguments[place], (str, bytes)) and place:
                # Python would repeat it some billion times.
                continue
        ours, theirs = both(f"SELECT {name}({', '.join('?' * len(arguments))})", arguments)
        found = verdict(ours, theirs)
        counts[found] += 1
        # For example, the name of a zone may be in another case.
        allowed = ("refused", "only Django fails") if is_damaged else ()
        assert found in ("equal", "both fail", *allowed), (name, arguments, ours, theirs)
    print(dict(counts))
    assert counts["equal"] > CASES / 4


def test_every_zone(both, random):
    # The node reads the system's zones. Those that a Python brings may differ before 1970.
    zoneinfo.reset_tzpath(["/usr/share/zoneinfo"])
    zoneinfo.ZoneInfo.clear_cache()
    for zone in sorted(zoneinfo.available_timezones() - {"Factory", "localtime"}):
        stored = f"{random.randint(1890, 2060)}-{random.randint(1, 12):02}-15 12:00:00"
        ours, theirs = both("SELECT django_datetime_trunc('second', ?, ?, 'UTC')", (stored, zone))
        assert verdict(ours, theirs) in ("equal", "both fail"), (stored, zone, ours, theirs)


def test_aggregates(both, random):
    newer = ["any_value", "bit_and", "bit_or", "bit_xor"] if django.VERSION >= (6, 1) else []
    counts = Counter()
    for _ in range(CASES // 3):
        name = random.choice(["var_pop", "var_samp", "stddev_pop", "stddev_samp", *newer])
        kinds = [integer, lambda _: None] if name.startswith("bit") else random.choice([[integer], [real], [integer, real]])
        values = [random.choice(kinds)(random) for _ in range(random.randint(2, 6))]
        ours, theirs = both(f"SELECT {name}(column1) FROM (VALUES {', '.join(['(?)'] * len(values))})", values)
        counts[verdict(ours, theirs)] += 1
        # Django's cannot return a whole variance beyond 64 bits, which is a float here.
        is_beyond = isinstance(theirs, Failed) and isinstance(ours, float) and ours >= 2**63
        assert is_beyond or verdict(ours, theirs) in ("equal", "both fail"), (name, values, ours, theirs)
    print(dict(counts))
    assert counts["equal"] > CASES / 6


def test_a_variance_skips_null_as_in_standard_sql(node):
    sql = "SELECT var_pop(column1), var_samp(column1), var_pop(NULL) FROM (VALUES (3), (NULL))"
    assert node.execute(sql).fetchall() == [(0, None, None)]


def test_random_values(node):
    rows = node.execute("SELECT rand(), uuidv4(), uuidv7() FROM json_each(?)", (list(range(500)),)).fetchall()
    numbers, fourth, seventh = zip(*rows)
    assert all(len(set(column)) == 500 for column in (numbers, fourth, seventh))
    assert 0 <= min(numbers) < 0.1 and 0.9 < max(numbers) < 1
    assert {uuid.UUID(one).version for one in fourth} == {4} and {uuid.UUID(one).version for one in seventh} == {7}
    assert list(seventh) == sorted(seventh)
    assert abs(int(seventh[0][:12], 16) / 1000 - datetime.datetime.now().timestamp()) < 600


# Each has its choices between commas.
ATOMS = r".,^,$,\A,\Z,\b,\B,\w,\W,\d,\D,\s,\S,\1,\1,\2,(?P=n),\141,\x41,\u00e9,(?#a), "
MEMBERS = r"a,b-k,A-Z,\w,\W,\d,\s,],[,-,^,&&,~~,[:alpha:],\b,\n,\\,İ,é-ς, "
OPENINGS = "," * 6 + "?:,?P<n>,?>,?=,?!,?<=,?<!,?i:,?-i:,?s:,?m:,?x:"
FLAGS = ",,,(?i),(?i),(?m),(?s),(?x),(?a),(?ai),(?i)(?m)"
REPEATS = [*[""] * 22, "*", "+", "?", "*?", "+?", "??", "*+", "++", "?+", "{2}", "{,2}", "{1,}", "{1,2}?", "{2}+", "{0}", "{a}"]


def pattern(random, depth=0):
    def atom():
        kind = random.random()
        if kind < 0.45:
            return re.escape(random.choice(LETTERS[:16] if random.random() < 0.8 else LETTERS))
        if kind < 0.65:
            return random.choice(ATOMS.split(","))
        if kind < 0.78 or depth > 1:
            return f"[{random.choice(['', '', '^'])}{''.join(random.choices(MEMBERS.split(','), k=random.randint(1, 3)))}]"
        return f"({random.choice(OPENINGS.split(','))}{pattern(random, depth + 1)})"

    def branch():
        return "".join(atom() + random.choice(REPEATS) for _ in range(random.randint(0, 3) or 1))

    return "|".join(branch() for _ in range(random.choice([1, 1, 1, 2])))


@pytest.mark.filterwarnings("ignore::FutureWarning", "ignore::DeprecationWarning")
def test_regexp(both, random):
    counts = Counter()
    for _ in range(CASES // 3):
        wanted = random.choice(FLAGS.split(",")) + pattern(random)
        if random.random() < 0.1:
            place = random.randrange(len(wanted))
            wanted = wanted[:place] + random.choice(["", *"()[]{}\\?*|#-<"]) + wanted[place + 1 :]
        for subject in [*(text(random) for _ in range(8)), random.choice([integer, real])(random)]:
            ours, theirs = both("SELECT ? REGEXP ?", (subject, wanted))
            found = verdict(ours, theirs)
            counts[f"{found}: {ours}" if found == "equal" else found] += 1
            is_declared = found == "refused" and re.search("not supported|versions of Python", ours)
            assert is_declared or found in ("equal", "both fail"), (wanted, subject, ours, theirs)
    print(dict(counts))
    assert min(counts["equal: 0"], counts["equal: 1"]) > 3 * counts["refused"]


def test_a_number_is_searched_as_python_writes_it(node, random):
    for number in (real(random) for _ in range(300)):
        assert node.execute("SELECT ? REGEXP ?", (number, f"^{re.escape(repr(number))}$")).fetchone() == (1,), number


def test_a_search_that_would_not_end_is_given_up(node):
    with pytest.raises(quorate.ProgrammingError, match="the search was given up"):
        node.execute(r"SELECT ? REGEXP '^(a|aa)+\1b'", ("a" * 60 + "cb",))


def test_the_programs_own_sqlite_has_none_of_them(tmp_path):
    program = """
        import sqlite3, sys, quorate
        with quorate.connect(f"dqlite://{sys.argv[1]}/node/main?node_process=caller") as node:
            print(node.execute("SELECT 'a' REGEXP 'a'").fetchone())
            for name in (":memory:", f"{sys.argv[1]}/file"):
                own = sqlite3.connect(name)
                print(own.execute("SELECT count(*) FROM pragma_function_list WHERE name IN ('regexp', 'md5')").fetchone())
                own.close()
    """
    assert programs.run(program, tmp_path).split() == ["(1,)", "(0,)", "(0,)"]
