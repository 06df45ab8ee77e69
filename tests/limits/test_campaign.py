"""All owners of memory at once, on three nodes with a quota: none is killed or stalls, nothing is lost, and all can go."""

import os
import threading
import time

import pytest
from owners import AFTER_FAULT, MIB, Owners
from support import Certificates, Nodes, cli, until

SEED = int(os.environ.get("SEED", "1"))
STORAGE = "disk" if "QUORATE_TEST_DISK" in os.environ else "memory"


def campaign(folder, limit, memory, quota, has_tls, seconds):
    tls = Certificates(folder / "tls") if has_tls else None
    with Nodes(folder, [quota] * 3, [limit(memory) for _ in range(3)], tls, STORAGE) as nodes:
        owners, differences = Owners(nodes, tls, memory, SEED), []
        watcher = threading.Thread(target=owners.watch, args=(differences,))
        watcher.start()
        try:
            owners.run(seconds)
        finally:
            owners.stop.set()
            watcher.join()
        print(f"\n{sorted(owners.counts.items())}\nthe longest small write: {owners.longest_write:.1f} s")
        least, most = (pick(differences, default=0) // MIB for pick in (min, max))
        print(f"the kernel's figure minus the account: {least} to {most} MiB")
        nodes.check()
        assert owners.failures == [], [nodes.memory(index) for index in range(3)]
        assert all(owners.counts[step] or owners.counts[f"{step}: quota of"] for step in ("mark", "fill")), owners.counts
        # go_down tolerates no error, so a node that was disturbed last gets five seconds to join.
        time.sleep(max(0, owners.calm_from - AFTER_FAULT + 5 - time.monotonic()))
        go_down(nodes, owners, is_advised=quota == "auto")
        nodes.check()


def go_down(nodes, owners, is_advised):
    with owners.connect() as db:
        assert db.execute("SELECT mark FROM ledger").fetchone()[0] >= owners.acknowledged
        rows = db.execute("SELECT count(*), total(n) FROM item").fetchone()
        everything = owners.url("").replace("/?", "?").rstrip("/")
        cli("backup", everything, nodes.directory / "backup")
        if is_advised:
            db.execute("DROP TABLE item")
            way = "--replace"
            # On disk, the data need not fit in one transaction: docs/sizing.md.
            if STORAGE == "disk":
                db.executescript("BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
                way = "--skip-existing"
            cli("restore", nodes.directory / "backup", everything, way)
            assert db.execute("SELECT count(*), total(n) FROM item").fetchone() == rows
        while db.execute("DELETE FROM item WHERE id IN (SELECT id FROM item LIMIT 1000)").rowcount:
            pass
        db.executescript("DROP TABLE item; DROP TABLE file; VACUUM")
        assert db.execute("PRAGMA page_count").fetchone()[0] < 10
    until("equal replicas", lambda: not cli("check", owners.url(), status=None).count("replica"))


# Half of the memory is more than the manual advises.
@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("quota", ["auto", "half"])
@pytest.mark.parametrize("mebibytes", [256, 1024])
def test_all_owners(tmp_path, limit, mebibytes, quota, has_tls):
    quota = f"{mebibytes // 2 - 3}MiB" if quota == "half" else quota
    campaign(tmp_path, limit, mebibytes * MIB, quota, has_tls, int(os.environ.get("SECONDS_OF_LOAD", "90")))
