"""`--keep` and the choice of the latest backup go by the cluster, whatever its addresses have become."""

import re
import shutil
from contextlib import ExitStack

import pytest
from archives import HOST, TABLE, Nodes, Refused, insert, moved_copy, numbers, run


def back_up(folder, *addresses, options=(), is_old=False):
    made = run("backup", f"dqlite://{','.join(addresses)}", folder, "--keep", "2", *options).strip()
    if is_old:
        manifest = folder / made / "SHA256SUMS"
        text, count = re.subn(r"source: cluster \d+( of \S+)? at ", "source: ", manifest.read_text())
        manifest.write_text(text)
        assert count == 1


def left(folder):
    return sorted(int(path.name.split("-")[1]) for path in folder.glob("backup-*"))


def count(folder):
    return len(left(folder))


# Releases before 0.6 record no cluster, so only an address that both lists have tells.
@pytest.mark.parametrize(
    ("lists", "old", "first"),
    [("0 0 01 01", 0, 3), ("0 0 1 2", 0, 3), ("0 0 01 01", 2, 2), ("0 01 1 2", 2, 2), ("0 0 1 1", 2, 1)],
)
def test_a_list_of_nodes_may_change(tmp_path, lists, old, first):
    folder = tmp_path / "backups"
    with Nodes(tmp_path / "nodes", 3) as nodes:
        run("sql", nodes.url(), TABLE)
        for night, chosen in enumerate(lists.split()):
            insert(nodes.url(), night)
            back_up(folder, *(nodes.address(int(index)) for index in chosen), is_old=night < old)
    assert left(folder) == list(range(first, 5))
    if first > 1:
        assert numbers(folder) == [0, 1, 2, 3]


@pytest.mark.parametrize("other", ["cluster", "databases", "directory", "moved copy", "stale address"])
def test_another_source_is_neither_expired_nor_chosen(tmp_path, other):
    # Beside a silent address, a cluster that has never had a second node is not used.
    size = 2 if other == "stale address" else 1
    with Nodes(tmp_path / "nodes", size) as node, Nodes(tmp_path / "other", size) as nodes, ExitStack() as stack:
        folder, first, second, options = (tmp_path / "backups", node.address(0), node.address(0), ())
        run("sql", node.url(), TABLE)
        run("sql", nodes.url(), TABLE)
        if other == "cluster":
            second = nodes.address(0)
        elif other == "databases":
            options = "--database", "app"
        elif other == "stale address":
            first, second = (f"{one},{HOST}:1" for one in (first, nodes.address(0)))
        elif other == "moved copy":
            second = stack.enter_context(moved_copy(node, tmp_path / "copy"))
        else:
            first, second = (f"{tmp_path}/{name}/app" for name in ("original", "copy"))
            run("sql", f"dqlite://{first}?node_linger=0", TABLE)
            shutil.copytree(tmp_path / "original", tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock"))
        back_up(folder, first, is_old=other == "stale address")
        for _ in range(3):
            back_up(folder, second, options=options)
    assert count(folder) == 3
    with pytest.raises(Refused, match="several sources"):
        numbers(folder)


@pytest.mark.parametrize("more", [(), (f"{HOST}:1",)], ids=["same list", "longer list"])
def test_a_new_cluster_at_the_same_address_goes_on(node, tmp_path, more):
    for night in range(5):
        run("sql", node.url(), "DELETE FROM t")
        insert(node.url(), night)
        back_up(tmp_path / "backups", node.address(0), *more * (night == 4))
        if night == 1:
            node.kill(0)
            run("recover", node.folder(0), "--yes")
            node.restart(0)
    assert (left(tmp_path / "backups"), numbers(tmp_path / "backups")) == ([2, 4, 5], [4])


@pytest.mark.parametrize("old", [0, 2])
def test_a_wiped_directory_leaves_the_last_backup_with_the_data(tmp_path, old):
    folder, data = tmp_path / "backups", tmp_path / "data"
    for night in range(5):
        if night == 2:
            shutil.rmtree(data)
        run("sql", f"dqlite://{data}/app?node_linger=0", f"CREATE TABLE t{night} (n)")
        back_up(folder, f"{data}/app", is_old=night < old)
    assert left(folder) == [2, 4, 5]


def test_a_list_that_has_led_to_two_clusters_does_not_join_them(tmp_path):
    with Nodes(tmp_path / "nodes", 2) as node, Nodes(tmp_path / "other", 2) as other:
        run("sql", node.url(), TABLE)
        run("sql", other.url(), TABLE)
        folder, both = tmp_path / "backups", (node.address(0), other.address(0))
        back_up(folder, node.address(0))
        other.kill(0)
        back_up(folder, *both)
        other.restart(0)
        node.kill(0)
        for addresses in [both] + [both[1:]] * 3:
            back_up(folder, *addresses)
    assert left(folder) == [1, 2, 5, 6]
