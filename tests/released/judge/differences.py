"""Each difference that is no fault, with the wrong result that it corrects, or as one that the option takes back.

The patterns match the beginnings of `RELEASE COMBINATION SOURCE KEY`, of the release's answer, and of the later one.
"""

from __future__ import annotations

import re

ANY = r"\w+ \S+ "
OF_0_4 = r"413025cf \S+ "
# A program of 0.3 that was rebuilt, and lacks the option.
REBUILT = r"237977ac (rebuilt|old-data|old-node) "
WITHOUT_OPTION = r"237977ac (rebuilt|old-data|old-node|old-binary) "
SUCCESS = r"(?!error|wrong)"
COERCED = r"((NULL|-1|9007199254740993|integers) in (?i:BOOLEAN)|'' in DATE(TIME)?)$"
GO = r"parameters go \S+ \S+ "
STRINGERS = r"(\*mail.Address|\*net.TCPAddr|url.URL|main.(embeddedTime|everything|publicError|string(Array|List|Map|Public)))$"

# Answers that are wrong in each release, as docs/dqlite.md says: a time with a T does not sort with one that has a space.
LIMITS = re.compile(r"use \S+T\S+ .*: .*([<>]|BETWEEN)")

CORRECTED = [
    ("a pool lost a transaction in silence", ANY + r"wrappers \w+ Conn goroutine validates=false", "right", "error"),
    ("was refused", ANY + r"conformance dqlite \w+ values: 'a\\0b' is refused", "passed", ".* got changed 1$"),
    ("the type of a sum depended on its value", ANY + r"conformance .* a whole float", "passed", r".* query SELECT v \+ \? "),
    # The recording of 0.4 judges what these give now.
    ("was refused", "237977ac ", "error", SUCCESS),
    ("was refused", ANY, "error", "right"),
    ("was refused", OF_0_4 + r"columns \w+ c (bools?|int64|timestamps) " + COERCED, "error", "[01]$"),
    ("was refused", OF_0_4 + "shell shop.db/main then audit.db$", "error", SUCCESS),
    ("differed from the answer for the instant, the literal or sqlite3", ANY, "wrong", "right"),
    ("a pool lost a transaction in silence", ANY + r"wrappers \w+ pool ", "wrong", "error"),
    ("a data directory was opened as an empty database", REBUILT + "shell shop.db/main then shop.db$", "", "error 2"),
    (
        "a value lost its NULL or its number",
        WITHOUT_OPTION + r"columns tcp (c (type|int64)|python \w+) " + COERCED,
        "",
        SUCCESS,
    ),
    (
        "a value lost its NULL or its number",
        REBUILT + r"columns tcp go quorate (any|bool) (NULL in (?i:BOOL)|'' in DATE)",
        "",
        "",
    ),
    ("Arrow had a column of integers as words", ANY + r"columns \w+ python arrow integers", r"\['false", r"\['0'"),
    ("Go stored a value as {}", ANY + GO, r'true "\[?\{\}\]?"', ""),
    ("Go stored nanoseconds as seconds", ANY + "parameters go interval Null time.Duration", "", 'true "-?0'),
    ("Go stored nanoseconds as seconds", REBUILT + r"parameters go interval\S* \S+ main.namedDuration", "", "error"),
    (
        "Go wrote to a domain what it did not look up",
        ANY + r"parameters go label\S* \S+ time.Duration:negative",
        "",
        ".*-1h30m",
    ),
    ("a time had a false fold", OF_0_4 + r"(times write value|columns \w+ python rows)", ".*fold=1", "(?!.*fold=1).*2024"),
    ("that fold gave equal times two forms", OF_0_4 + "times write bytes (replaced|pickled)", "[^+]*$", r".*\+00:00$"),
    ("a ScanType did not hold its value", OF_0_4 + r"columns \w+ go \S+ names", "", r".* interface \{\}$"),
    ("Go binaries of 0.3 failed", OF_0_4 + "columns tcp c like-go-0.3 " + COERCED, "", "kind [01]"),
    ("a function required a new argument", OF_0_4 + "signatures sqlalchemy/picodata_operands", r"\w+, dialect$", r"\w+$"),
]
# Counts that have grown, each with the most that it may be.
COSTS = OF_0_4 + "costs python "
COSTLIER = [
    ("a row value asks for the stored form", COSTS + r"(round trips|statements) of .*\(at, id\) .* with values", "1$", "2$"),
    ("a row value or a key finds other forms", COSTS + r"steps of .*(, id\) [<>]|ON CONFLICT).* with values", "", r"\d{3}$"),
    ("a literal may be the present time", COSTS + "(round trips|statements) of the literal (today|not now)$", "", r"7\d$"),
    # They are two more commands in the same round trip. psycopg does not fail after a rollback either.
    (
        "a savepoint keeps another session's migration from failing the transaction",
        r"\w+ \S+ costs python statements of (one rollback|SET LOCAL|set_config)",
        "",
        r"1[0-6]\d$",
    ),
    (
        "an iterator is not ahead of its rows, unless by `read_ahead`",
        COSTS + "round trips of executemany from (a gen|csv)",
        "",
        "52$",
    ),
]
# Both are right. The combination `option` has to show what the release did.
BY_OPTION = [
    (
        "Go follows declared types",
        REBUILT + r"conformance \w+ go values: .* (DATE|DECIMAL|JSONB|NUMERIC) as",
        "",
        ".* got (?!err)",
    ),
    ("a time is written back as it was read", REBUILT + "times write bytes read", r".*\+00:00$", "[^+]*$"),
    ("sqlite3's converters get 15 digits", REBUILT + r"columns \w+ python sqlite3", r".*\d{16}", r".*\d\.\d"),
    ("Go follows declared types", REBUILT + r"columns \w+ go \S+ names", "", SUCCESS),
    ("Go follows declared types", REBUILT + "columns embedded go quorate any " + COERCED, "int64", "bool true"),
    ("Go stores the String of a value", REBUILT + GO + STRINGERS, "", "true"),
    (
        "Go widens each float32 of a slice",
        REBUILT + GO + "(float32|main.namedFloat)$",
        r'true "\{0.1\}',
        r'true "\{0.100000001',
    ),
    ("Go stores the MarshalJSON of a number", REBUILT + r"parameters go jsonb \S+ (main.jsonInt|slog.Level)$", "", "true"),
    (
        "Go takes bytes behind a pointer for bytes",
        REBUILT + r"parameters go jsonb\[\] slice-pointer .*(uint8|Bytes|ID|net\.)",
        "",
        "",
    ),
]


def reason_for(*seen: str) -> str | None:
    for kind, entries in (("corrected", CORRECTED), ("option", BY_OPTION), ("cost", COSTLIER)):
        for reason, *patterns in entries:
            if all(map(re.match, patterns, seen)):
                return f"{kind}: {reason}"
    return None
