"""Each way to refuse or stop a statement has a row in the table of docs/transactions.md."""

import re
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/transactions.md").read_text().partition("## What an error does")[2].partition("\n## ")[0]
ROWS = [[cell.strip() for cell in line.split("|")[1:-1]] for line in PAGE.splitlines() if line.startswith("|")][2:]
CALL = re.compile(r"(?m)^\t.*\bquorate_(?:fail|fail_for_\w+|fail_after_commit|explain|answer_failure|turn_away)\(")
SQL, ROLE, LOCK, SIZE, QUOTA = "the SQL", "the role", "the write lock", "the size", "the quota"
MEMORY, EARLIER, OTHER, STOP, LOST = "memory", "an earlier error", "any other refusal", "a deadline", "a lost leader"
# A request that is no statement, and an error that is only passed on.
NO_STATEMENT = PASSED_ON = None
# For each file of engine/src, the row of each call that makes a request fail, in their order.
CAUSES = {
    "disk/fetches.c": [NO_STATEMENT],
    "disk/places.c": [OTHER],
    "limits/descriptors.c": [LOST],
    "limits/quota.c": [QUOTA, QUOTA],
    "limits/roles.c": [ROLE],
    "node.c": [STOP],
    "requests/arrivals.c": [PASSED_ON],
    "requests/authorizer.c": [SQL, SQL],
    "requests/callbacks.c": [SQL],
    "requests/errors.c": [MEMORY, LOST, EARLIER, LOST, PASSED_ON],
    "requests/gaps.c": [EARLIER],
    "requests/loadable.c": [SQL, SQL],
    "requests/memory.c": [MEMORY, STOP, MEMORY],
    "requests/native.c": [PASSED_ON, EARLIER, PASSED_ON],
    "requests/native_rows.c": [SIZE, MEMORY],
    "requests/parked.c": [PASSED_ON, LOST, OTHER],
    "requests/refusals.c": [SIZE, LOST, SQL],
    "requests/results.c": [EARLIER, STOP],
    "requests/rows.c": [MEMORY, MEMORY],
    "requests/shared_commits.c": [LOST, LOST, LOST],
    "requests/stops.c": [STOP],
    "requests/turns.c": [LOCK, STOP],
    "requests/writers.c": [PASSED_ON, ROLE, LOCK, OTHER, STOP],
    "requests/writes.c": [SQL],
    "storage/commits.c": [SIZE, MEMORY, MEMORY],
    "storage/copies.c": [NO_STATEMENT],
    "storage/databases.c": [NO_STATEMENT, LOST, NO_STATEMENT],
    "storage/dumps.c": [NO_STATEMENT, NO_STATEMENT],
    "storage/load.c": [MEMORY],
    "watches/waiters.c": [NO_STATEMENT, NO_STATEMENT],
}


def test_each_refusal_of_the_node_has_a_row():
    source = ROOT / "engine/src"
    files = [*source.rglob("*.[ch]"), *(ROOT / "engine/changes").glob("*.change")]
    found = Counter(str(file).removeprefix(f"{source}/") for file in files for _ in CALL.finditer(file.read_text()))
    assert found == {name: len(causes) for name, causes in CAUSES.items()}
    for cause in {cause for causes in CAUSES.values() for cause in causes} - {None}:
        assert len([row for row in ROWS if row[0].startswith(cause)]) == 1, cause


def test_each_kind_of_error_has_a_row():
    kinds = set(re.findall(r"(?m)^    (\w+) = \d+,", (ROOT / "src/error/kind.rs").read_text().partition("impl ErrorKind")[0]))
    assert len(kinds) > 20 and kinds == {kind for row in ROWS for kind in re.findall(r"`(\w+)`", row[1])}


def test_the_table_lets_statements_run_after_the_codes_that_the_node_does():
    mask = int(re.search(r"#define OWN_FAULTS (\w+)", (ROOT / "engine/src/extensions.h").read_text())[1], 16)
    # The quota ends its transaction.
    listed = {
        int(code)
        for row in ROWS
        if row[3].startswith("run") and not row[0].startswith(QUOTA)
        for code in re.findall(r"\d+", row[1])
    }
    assert listed == {code for code in range(32) if mask >> code & 1}
