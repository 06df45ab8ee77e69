"""A node on other machines: with ZFS, with memory that a neighbour has freed, and without O_TMPFILE."""

from contextlib import suppress
from pathlib import Path

import pytest
import quorate
from disks import DiskNodes, count_right, fill
from owners import MIB
from support import preloading

ARCSTATS, GROUP = "proc/spl/kstat/zfs/arcstats", "sys/fs/cgroup/memory"
SHORT = {"proc/meminfo": "MemTotal: 2097152 kB\nMemAvailable: 102400 kB\n", "proc/self/cgroup": ""}
IN_GROUP = {"proc/self/cgroup": "0::/\n", f"{GROUP}.max": f"{512 * MIB}\n", f"{GROUP}.swap.max": "0\n"}


def node_on(folder, files):
    for name, text in files.items():
        (folder / "machine" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "machine" / name).write_text(text)
    return DiskNodes(folder, ["disk"], limits=[preloading("other_machine.c", folder / "machine")], environment=None)


@pytest.mark.parametrize(
    ("files", "fits"),
    [
        (SHORT, False),
        (SHORT | {ARCSTATS: f"c_min 4 {MIB}\nsize 4 {MIB}\n"}, False),
        (SHORT | {ARCSTATS: f"c_min 4 {MIB}\nsize 4 {500 * MIB}\n"}, True),
        (IN_GROUP | {f"{GROUP}.stat": f"anon {450 * MIB}\nactive_anon {450 * MIB}\ninactive_anon 0\n"}, False),
        (IN_GROUP | {f"{GROUP}.stat": f"anon {450 * MIB}\nactive_anon {50 * MIB}\ninactive_anon 0\n"}, True),
    ],
    ids=["short", "ZFS holds nothing", "ZFS holds much", "used by a neighbour", "freed by a neighbour"],
)
def test_only_memory_that_linux_can_take_back_is_free(tmp_path, files, fits):
    query = f"SELECT length(randomblob({150 * MIB}))"
    with node_on(tmp_path, files) as nodes, nodes.connect() as db:
        if fits:
            assert db.execute(query).fetchone() == (150 * MIB,)
        else:
            with pytest.raises(quorate.OperationalError, match="memory limit"):
                db.execute(query).fetchone()


def test_a_transaction_spills_without_o_tmpfile(tmp_path):
    def open_files():
        for link in Path(f"/proc/{nodes.running(0).pid}/fd").iterdir():
            with suppress(FileNotFoundError):
                yield link.readlink().name

    with node_on(tmp_path, SHORT | {"no-tmpfile": ""}) as nodes, nodes.connect() as db:
        db.execute("BEGIN")
        fill(db, 24)
        assert any(name.startswith("quorate-temporary-") for name in open_files())
        assert not any(nodes.folder(0).glob("quorate-temporary-*"))
        db.execute("COMMIT")
        assert count_right(db) == 24 * 1024
