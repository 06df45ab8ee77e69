"""The checks at the end of a program: each copy of its database has the rows that SQLite has."""

from __future__ import annotations

import sqlite3
from contextlib import closing

from faults import expect
from shared import wire
from stage import PULSE, Stage
from twins import SCHEMA, contents


def check_backup(stage: Stage) -> None:
    nodes, exists = stage.nodes, bool(stage.main.on_judge(SCHEMA))
    stage.trace.append("quorate backup, and quorate restore under another name")
    files = nodes.backup()
    expect("the databases of the backup", set(files), {PULSE, stage.name} if exists else {PULSE})
    if exists:
        name = f"{stage.name}-restored"
        nodes.command("restore", files[stage.name], nodes.url(name))
        with closing(nodes.open(name)) as session:
            expect("the restored backup", contents(session.run), contents(stage.main.on_judge))
            session.delete_database()


def pages(stage: Stage, index: int) -> list[bytes]:
    with closing(stage.nodes.connect(index)) as session:
        count = session.pin(stage.name)
        data = session.ask(wire.COPY, b"".join(map(wire.word, (wire.PAGES, 0, count))) + wire.text("")) if count else b""
    return [data[at : at + 4096] for at in range(0, len(data), 4096)]


def check_replicas(stage: Stage) -> None:
    stage.trace.append("the replicas are compared")
    nodes = stage.nodes
    entry = nodes.progress(nodes.leading).applied
    # The followers learn of a commit with the next entry.
    stage.beat()
    nodes.wait_for("all nodes to apply the log", lambda: all(nodes.progress(one).applied >= entry for one in nodes.awake()))
    first = pages(stage, 0)
    for index in (1, 2):
        expect(f"the pages on node {index}, beside those on node 0", pages(stage, index), first)
    file = stage.nodes.directory / "replica"
    file.write_bytes(b"".join(first))
    with closing(sqlite3.connect(f"{file.as_uri()}?immutable=1", uri=True)) as replica:
        expect("the replicas", contents(lambda sql: replica.execute(sql).fetchall()), contents(stage.main.on_judge))
        expect("the integrity of the replicas", replica.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
