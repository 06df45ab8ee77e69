"""Has Porcupine judge the calls. Each key is a set, to which a write adds a value and which a read returns whole."""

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


def operation(client: str, kind: str, values: Iterable[str], begin: int, end: int | None) -> dict[str, object]:
    return {"client": client, "kind": kind, "values": sorted(values), "begin": begin, "end": end}


def operations(calls: Sequence[Call], losses: Iterable[Loss]) -> list[dict[str, object]]:
    """Return the history of one key. A refused write has no effect, and a read without an answer says nothing."""
    found = []
    for call in calls:
        if call.kind == "write" and call.outcome != "refused":
            found.append(operation(call.client, "add", call.values, call.begin, call.end if call.outcome == "ok" else None))
        elif call.outcome == "ok":
            found.append(operation(call.client, "read", call.values, call.begin, call.end))
    written = {call.values[0] for call in calls if call.kind == "write"}
    for loss in losses:
        if loss.values & written:
            found.append(operation("operator", "lose", loss.values & written, loss.moment, loss.moment))
    return found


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
