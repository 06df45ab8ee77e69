"""The events that concern a whole database or a node."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing

from faults import Fault
from stage import Stage
from statements import NEW_TABLE, STATEMENT_EVENTS
from states import ROWS, some_write

# The entries between two snapshots, and those that stay behind one.
THRESHOLD = TRAILING = 64
# More than two checkpoints.
PAGE_WRITES = 2600


def delete(stage: Stage) -> None:
    """For SQLite, this is a transaction that drops everything."""
    main = stage.main
    stage.write(main, "BEGIN IMMEDIATE")
    main.note("PRAGMA delete_database")
    main.on_node("PRAGMA delete_database")
    for kind, name in main.on_judge("SELECT type, name FROM sqlite_master ORDER BY rootpage"):
        main.on_judge(f"DROP {kind} IF EXISTS {name}")
    main.run("COMMIT")
    stage.beat()


def create_again(stage: Stage) -> None:
    delete(stage)
    if stage.chance.random() < 0.5:
        stage.main.note("connects anew")
        stage.main.close()
        stage.connect()
    stage.create()


def restore(stage: Stage) -> None:
    with closing(sqlite3.connect(":memory:")) as saved:
        stage.trace.append("quorate backup")
        files = stage.nodes.backup()
        if stage.name not in files:
            raise Fault("the backup lacks the database")
        stage.main.judge.backup(saved)
        stage.write(stage.main, "DELETE FROM t")
        delete(stage)
        stage.trace.append("quorate restore")
        stage.nodes.command("restore", files[stage.name], stage.nodes.url(stage.name))
        saved.backup(stage.main.judge)


def restore_large(stage: Stage) -> None:
    """A restore sends such a file in several parts."""
    stage.write(stage.main, "INSERT INTO audit VALUES (zeroblob(2000000))")
    restore(stage)


def many_pages(stage: Stage) -> None:
    # Each row has a page of its own, and gets it back here if a write has made it short.
    stage.write(stage.main, "UPDATE t SET body = printf('%02100d', a)")
    for _ in range(PAGE_WRITES // ROWS + 1):
        stage.main.run("UPDATE t SET a = a + 1")


def snapshot(stage: Stage, beyond: int = 0) -> None:
    nodes = stage.nodes
    stage.trace.append("writes to another database, until each node that runs has taken a snapshot")
    entry = nodes.progress(nodes.leading).stored + beyond

    def is_taken() -> bool:
        for _ in range(8):
            stage.beat()
        nodes.catch_up()
        return all(nodes.last_snapshot(index) > entry for index in nodes.awake())

    nodes.wait_for("a snapshot", is_taken, 0)


def follower(stage: Stage) -> int:
    return stage.chance.choice([index for index in stage.nodes.awake() if index != stage.nodes.leading])


def write_on_new_leader(stage: Stage) -> None:
    stage.lose_leader()
    stage.connect()
    stage.main.run(some_write(stage.chance))


def lead(stage: Stage, index: int) -> None:
    stage.trace.append(f"the nodes catch up, and node {index} gets the leadership")
    stage.nodes.catch_up()
    stage.nodes.transfer(index)
    write_on_new_leader(stage)


def transfer(stage: Stage) -> None:
    former = stage.nodes.leading
    lead(stage, follower(stage))
    lead(stage, former)


def freeze(stage: Stage, index: int) -> None:
    stage.nodes.catch_up()
    stage.trace.append(f"node {index} pauses")
    stage.nodes.freeze(index)


def return_by_snapshot(stage: Stage, index: int) -> None:
    snapshot(stage, TRAILING)
    stage.trace.append(f"node {index} continues")
    stage.nodes.thaw(index)
    lead(stage, index)


def transfer_and_lag(stage: Stage) -> None:
    former = stage.nodes.leading
    lead(stage, follower(stage))
    freeze(stage, former)
    # That leader would go on sending its log into the socket. The next one waits for an answer first.
    lead(stage, follower(stage))
    return_by_snapshot(stage, former)


def pause(stage: Stage) -> None:
    former = stage.nodes.leading
    freeze(stage, former)
    write_on_new_leader(stage)
    return_by_snapshot(stage, former)


def kill(stage: Stage, index: int) -> None:
    stage.trace.append(f"node {index} is killed")
    stage.nodes.check_alive()
    stage.nodes.kill(index)


def restart(stage: Stage, index: int) -> None:
    stage.trace.append(f"node {index} starts")
    stage.nodes.restart(index)


def kill_leader(stage: Stage) -> None:
    former = stage.nodes.leading
    kill(stage, former)
    write_on_new_leader(stage)
    restart(stage, former)
    lead(stage, former)


def kill_follower(stage: Stage) -> None:
    index = follower(stage)
    kill(stage, index)
    stage.write(stage.main, some_write(stage.chance))
    restart(stage, index)
    stage.nodes.catch_up()


class Event:
    def __init__(self, *steps: Callable[[Stage], None]) -> None:
        self.steps, self.missed = steps, NEW_TABLE

    def prepare(self, stage: Stage) -> None:
        """It needs nothing before the bystanders come."""

    def happen(self, stage: Stage) -> None:
        for step in self.steps:
            step(stage)
            stage.beat()


LIFE_EVENTS = {
    "delete": Event(delete),
    "delete-and-snapshot": Event(delete, snapshot),
    "create-again": Event(create_again),
    "create-again-and-many-pages": Event(create_again, many_pages, snapshot),
    "restore": Event(restore),
    "restore-large": Event(restore_large),
}
NODE_EVENTS = {
    "snapshot": Event(snapshot),
    "many-pages": Event(many_pages),
    "transfer": Event(transfer),
    "transfer-and-lag": Event(transfer_and_lag),
    "pause": Event(pause),
    "kill-leader": Event(kill_leader),
    "kill-follower": Event(kill_follower),
}
EVENTS = STATEMENT_EVENTS | LIFE_EVENTS | NODE_EVENTS
