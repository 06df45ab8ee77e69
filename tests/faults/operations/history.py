"""Has Porcupine judge the calls. Each key is a set, to which a write adds a value and which a read returns whole.

The answer to a write may show the size of the set too. So a row, a count or an error that rests on a lost commit is illegal.
"""

from __future__ import annotations

import json
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path

from ledger import Call, Failure, Loss

JUDGE = Path(__file__).resolve().parents[3] / "target/faults/porcupine"
# The kind of the read that the operator makes of the copies.
COPY = "copy"


def operation(
    client: str, kind: str, values: Iterable[str], begin: int, end: int | None, size: int | None = None
) -> dict[str, object]:
    return {"client": client, "kind": kind, "values": sorted(values), "begin": begin, "end": end, "size": size}


def operations(calls: Sequence[Call], losses: Iterable[Loss]) -> list[dict[str, object]]:
    """Return the history of one key. A refused write has no effect, and a read without an answer says nothing."""
    found = []
    for call in calls:
        if call.outcome == "ok":
            kind = "add" if call.kind == "write" else "read"
            found.append(operation(call.client, kind, call.values, call.begin, call.end, call.found))
            continue
        if call.found is not None:
            found.append(operation(call.client, "reach", [], call.begin, call.end, call.found))
        if call.kind == "write" and call.outcome == "unknown":
            found.append(operation(call.client, "add", call.values, call.begin, None))
    written = {call.values[0] for call in calls if call.kind == "write"}
    for loss in losses:
        if loss.values & written:
            found.append(operation("operator", "lose", loss.values & written, loss.moment, loss.moment))
    return found


def final_reads(calls: Iterable[Call], stored: Iterable[str], begin: int, end: int) -> list[Call]:
    """Return a read of each key that was written, from the values of a copy."""
    keys = {call.values[0]: call.key for call in calls if call.kind == "write"}
    sets: dict[int, list[str]] = defaultdict(list, {key: [] for key in keys.values()})
    for value in stored:
        sets[keys.get(value, 0)].append(value)
    return [Call("operator", COPY, key, values, "ok", begin, end) for key, values in sets.items()]


def judge(calls: Iterable[Call], losses: Sequence[Loss], pictures: Path) -> list[tuple[int, Failure]]:
    """Return the keys whose history is not linearizable. Each is judged with the reads of each consistency alone, to tell
    which is at fault, and with all together. Porcupine draws those that fail, in the folder `pictures`."""
    by_key: dict[int, list[Call]] = defaultdict(list)
    for call in calls:
        by_key[call.key].append(call)
    histories = {}
    for key, of_key in sorted(by_key.items()):
        for reads in sorted({call.kind for call in of_key} - {"write", COPY}):
            histories[key, reads] = operations([call for call in of_key if call.kind in ("write", COPY, reads)], losses)
        histories[key, "all"] = operations(of_key, losses)
    request = json.dumps([{"name": f"{key}-{reads}", "operations": history} for (key, reads), history in histories.items()])
    verdicts = json.loads(subprocess.check_output([JUDGE, pictures], input=request, text=True))
    failures: list[tuple[int, Failure]] = []
    for key, reads in histories:
        verdict = verdicts[f"{key}-{reads}"]
        if verdict == "Ok" or (reads == "all" and failures and failures[-1][0] == key):
            continue
        if verdict == "Illegal":
            failures.append((key, Failure("stale", f"with {reads} reads, not linearizable: see {key}-{reads}.html")))
        else:
            failures.append((key, Failure("undecided", f"Porcupine has no verdict on the key {key} with {reads} reads")))
    return failures
