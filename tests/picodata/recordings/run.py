"""Compares the driver and the stand-in with the recordings of a real Picodata, or records them anew. See README.md."""

from __future__ import annotations

import argparse
import contextlib
import difflib
import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path[:0] = [str(ROOT / "bindings/testing"), str(ROOT / "bindings/python/src")]
os.environ["QUORATE_LIBRARY"] = str(ROOT / "target/debug/libquorate.so")

import quorate  # noqa: E402
import transcript  # noqa: E402
from cluster import STANDIN, loopback  # noqa: E402
from listeners import Listener, Player, Recorder  # noqa: E402
from real_picodata import DEADLINE, PASSWORD, RealPicodata, parse_layout, program  # noqa: E402
from transcript import STEP, Step  # noqa: E402

HOST: str = loopback()
# The longest result that is repeated in the driver's line, in characters.
LONGEST = 110


def result_of(pool: quorate.Pool, sql: str, parameters: list[object]) -> str:
    """Return what the driver makes of the answers to a statement."""
    try:
        if not re.match("SELECT|EXPLAIN|DO .* RETURN", sql):
            return f"changed {pool.exec(sql, parameters).rows_affected}"
        with pool.query(sql, parameters) as rows:
            shown = [", ".join(map(str, row)) for row in rows]
    except quorate.Error as error:
        # The beginning of the message, behind the address and the kind, and up to a name, a number or a detail.
        message = re.sub(r"^([\d.:]+: )?[a-z ]+: (parameter \d+: )?", "", str(error))
        words = re.split(r"[:\"'\d(;]", message)[0].split()[:5]
        return f"{error.kind} {error.outcome.name.lower()}{' retryable' * error.is_retryable}: {' '.join(words)}"
    text = "; ".join(shown)
    return text if 0 < len(text) <= LONGEST and "_pico_" not in sql else f"{len(shown)} rows"


def perform(steps: list[Step], listen: Callable[[int], Listener], command: Callable[[str], str | None]) -> list[Step]:
    """Make the calls of a recording.

    `listen` returns a server for a session with the instance of an index. If `command` returns a text, the next call is
    repeated until its answer has that text.
    """
    awaited = None
    done = [Step(step.line) for step in steps]
    sessions: dict[str, tuple[quorate.Pool, Listener]] = {}
    with contextlib.ExitStack() as pools:
        for step, new in zip(steps, done):
            if step.line.startswith("session "):
                _, name, user, index, *options = step.line.split()
                listener = listen(int(index))
                options[:0] = ["topology=off", "sslmode=disable", "pool_max_conns=1", "timeout=60s", "placeholders=native"]
                pool = pools.enter_context(quorate.Pool(f"picodata://{user}:{PASSWORD}@{listener.address}?{'&'.join(options)}"))
                pool.ping()
                sessions[name] = pool, listener
            elif step.line.startswith("! "):
                awaited = command(step.line[2:])
                if step.line in ("! join", "! wait_until_balanced"):
                    # After an idle minute, the pool's own ping would be recorded as a part of the next call.
                    sessions["main"][0].ping()
            elif call := STEP.fullmatch(step.line):
                pool, listener = sessions[call["session"] or "main"]
                is_replay = isinstance(listener, Player)
                end = time.monotonic() + DEADLINE
                while True:
                    listener.answers = step.answers[:-1] if is_replay else []
                    result = result_of(pool, call["sql"], json.loads(f"[{call['parameters'] or ''}]"))
                    if not awaited or awaited in "".join(listener.answers):
                        break
                    if time.monotonic() > end:
                        raise TimeoutError(f"no answer to {step.line} has had {awaited!r}")
                awaited = None
                # A replay has what the driver has asked for.
                new.answers = step.answers[: len(step.answers) - 1 - len(listener.answers)] if is_replay else listener.answers
                new.answers.append(f"= {result}")
                listener.answers = []
    return done


def differences(what: str, path: Path, recorded: list[Step], found: list[Step]) -> int:
    count = 0
    for old, new in zip(recorded, found):
        before, after = transcript.without_details(old.answers), transcript.without_details(new.answers)
        if before != after:
            count += 1
            print(f"FAILED {path.parent.name}/{path.name}: {what} (+) differs from the recording (-)\n{old.line}")
            print(*(f"  {line[:400]}" for line in difflib.ndiff(before, after) if line[0] in "+-"), sep="\n")
    return count


@contextlib.contextmanager
def stand_in(layout: str) -> Iterator[list[str]]:
    """Start the stand-in in the same layout, and return its addresses."""
    first, *others = parse_layout(layout)
    command = [str(STANDIN), str(first.replicasets * first.factor), str(first.factor), "26.2"]
    command += [f"{tier.name}={tier.buckets}" for tier in others]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        yield process.stdout.readline().partition("@")[2].partition("/")[0].split(",")


def unrecorded_statements(recorded: set[str]) -> set[str]:
    """Return the statements that the driver sends by itself to find instances, rows and receipts, and that no recording has."""
    with stand_in("2x2") as addresses:
        recorder = Recorder(HOST, addresses[0])
        for user in ("admin", "few"):
            url = f"picodata://{user}:{PASSWORD}@{recorder.address}?sslmode=disable"
            with quorate.Pool(url, service_url=url, sharding_delay=0) as pool:
                pool.wait_balanced()
            with quorate.Pool(url, topology="off") as pool, contextlib.suppress(quorate.Error):
                pool.ping()
                pool.sharding_key("item")
        with quorate.Pool(url.replace("few:", "admin:"), topology="off", exactly_once=True) as pool:
            pool.exec("CREATE TABLE pair (a INT, b TEXT, n INT, PRIMARY KEY (a, b)) DISTRIBUTED BY (a)")
            pool.exec("CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY")
            pool.exec("INSERT INTO setting VALUES (1)")
            pool.exec("INSERT INTO pair VALUES (?, ?, 0)", (1, "a"))
            pool.exec("UPDATE pair SET n = n + 1 WHERE a = ? AND b = ?", (1, "a"))
            pool.scan("SELECT n FROM pair").close()
    with stand_in("1") as addresses:
        alone = Recorder(HOST, addresses[0])
        url = f"picodata://admin:{PASSWORD}@{alone.address}?sslmode=disable"
        with quorate.Pool(url, topology="off", consistency="linearizable") as pool:
            pool.exec("CREATE TABLE pair (a INT, b TEXT, n INT, PRIMARY KEY (a, b)) DISTRIBUTED BY (a)")
            pool.query("SELECT n FROM pair WHERE a = ? AND b = ?", (1, "a")).close()
    # Receipts are removed in the background, and the answer for raft's index is recorded with that of its write.
    others = "opcode_max|SELECT CURRENT_TIMESTAMP|appliedIndex"
    return {text for text in (recorder.texts | alone.texts) - recorded if not re.search(others, text)}


def check(paths: list[Path]) -> int:
    failures = calls = compared = 0
    texts = set()
    for path in paths:
        steps = transcript.read(path)
        sql = [call["sql"] for step in steps if (call := STEP.fullmatch(step.line))]
        texts.update(sql)
        calls += len(sql)
        failures += differences("the driver", path, steps, perform(steps, lambda _: Player(HOST), lambda _: None))
        if transcript.setting(steps, "stand-in") is not None and path.parent == paths[-1].parent:
            with stand_in(transcript.setting(steps, "cluster") or "1") as addresses:
                found = perform(steps, lambda index: Recorder(HOST, addresses[index]), lambda _: None)
            failures += differences("the stand-in", path, steps, found)
            compared += len(sql)
    for text in unrecorded_statements(texts):
        failures += 1
        print(f"FAILED no recording has the driver's own statement {text}")
    print(f"recordings of Picodata: {calls} calls replayed, {compared} compared with the stand-in, {failures} failed")
    return failures


def switch_masters(cluster: RealPicodata, has_ended: threading.Event) -> None:
    """Make one replica after the other the master of its replicaset."""
    for index in itertools.cycle(range(cluster.count)):
        cluster.make_master(index)
        while index not in cluster.masters() and not has_ended.wait(0.1):
            pass
        if has_ended.wait(0.5):
            return


def record(path: Path, folder: Path, port: int) -> int:
    """Make the calls of a recording on a new cluster, and write them with their answers into `folder`."""
    steps = transcript.read(path)
    with tempfile.TemporaryDirectory(prefix="quorate-recording-") as directory:
        cluster = RealPicodata(Path(directory), HOST, transcript.setting(steps, "cluster") or "1")
        cluster.first_port, cluster.buckets = port, 3000

        has_ended = threading.Event()
        switches = threading.Thread(target=switch_masters, args=(cluster, has_ended))

        def command(line: str) -> str | None:
            word, _, rest = line.partition(" ")
            if word == "switch":
                if not switches.is_alive():
                    switches.start()
                return rest.removeprefix("until ")
            if word == "until":
                cluster.wait_for(rest, lambda: cluster.ask(cluster.alive()[0], rest) or None)
            elif word == "expel":
                cluster.expel([int(rest)])
            else:
                getattr(cluster, word)(*map(int, rest.split()))
            return None

        try:
            cluster.start()
            rows = cluster.rows('SELECT "uuid", replicaset_uuid, raft_id FROM _pico_instance ORDER BY raft_id')
            found = perform(steps, lambda index: Recorder(HOST, cluster.address(index)), command)
        finally:
            has_ended.set()
            if switches.is_alive():
                switches.join()
            cluster.end()
    # What differs from run to run, or belongs to the machine.
    uuids = dict.fromkeys([row[0] for row in rows] + [row[1] for row in rows])
    replaced = {uuid: f"00000000-0000-4000-8000-{number:012}" for number, uuid in enumerate(uuids, 1)}
    for index in range(cluster.count):
        replaced[re.escape(cluster.address(index))] = f"127.0.0.{index + 1}:4327"
        replaced[re.escape(cluster.peer_address(index))] = f"127.0.0.{index + 1}:3301"
    replaced |= {r"q[0-9a-f]{24}_": "q_", r'(?<=")[^" ]*/(?=[\w.]+\.(?:lua|rs|cc?)\b)': ""}
    for step in found:
        for pattern, replacement in replaced.items():
            step.answers = [re.sub(pattern, replacement, line) for line in step.answers]
    transcript.write(folder / path.name, found)
    known = [(old, new) for old, new in zip(steps, found) if old.answers and path.parent == folder]
    return differences("the server", path, [old for old, _ in known], [new for _, new in known])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", nargs="*", metavar="NAME", help="record all files, or these, with QUORATE_PICODATA")
    arguments = parser.parse_args()
    paths = sorted(HERE.glob("*/*.txt"))
    if arguments.record is None:
        return int(check(paths) > 0)
    folder = HERE / subprocess.check_output([program(), "--version"], text=True).split()[1].rstrip(",")
    source = folder if folder.exists() else paths[-1].parent
    folder.mkdir(exist_ok=True)
    chosen = [path for path in paths if path.parent == source and path.stem in (arguments.record or [path.stem])]
    # A cluster mostly waits while it starts.
    with ThreadPoolExecutor() as threads:
        return int(sum(threads.map(record, chosen, itertools.repeat(folder), itertools.count(4327, 10))) > 0)


if __name__ == "__main__":
    sys.exit(main())
