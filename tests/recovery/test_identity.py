"""Two clusters never mix, however each has begun."""

import itertools
import shutil
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest
import quorate
from dqlite_testing import wire
from machines import ask, kill, run
from support import PATIENCE, cli, until

ORIGINS = ["new", "embedded", "restored", "recovered"]
SIDES = "SELECT side, count(*) FROM t GROUP BY 1"


def pytest_generate_tests(metafunc):
    if "origins" in metafunc.fixturenames:
        cases = [(("restored", "restored"), "a"), (("embedded", "embedded"), "b")]
        if metafunc.config.getoption("--long"):
            assert metafunc.config.getoption("--earlier"), "--long needs --earlier"
            pairs = itertools.product([*ORIGINS, "earlier"], repeat=2)
            cases = list(itertools.product(pairs, "ab"))
        metafunc.parametrize(("origins", "ahead"), cases, ids="-".join)


class Side:
    def __init__(self, site, name, origin, numbers, earlier):
        self.site, self.name, self.numbers, self.rows = site, name, numbers, 0
        self.program, first = earlier if origin == "earlier" else None, site.folder / f"{name}1"
        if origin == "earlier":
            subprocess.run([earlier, "restore", site.backup(), first], check=True)
        elif origin == "embedded":
            run(site.embedded(first.name), "CREATE TABLE t (side)")
        elif origin != "new":
            site.restore(first.name)
        if origin == "recovered":
            cli("recover", first, "--address", site.at(1), "--yes")
        self.nodes = site.cluster(name, *numbers, program=self.program)
        run(site.url(1), "CREATE TABLE IF NOT EXISTS t (side)")

    def launch(self, *numbers):
        self.nodes.update({number: self.site.launch(self.name, number, program=self.program) for number in numbers})

    def write(self, count, numbers):
        with quorate.Pool(self.site.url(self.site.leader(*numbers)), exactly_once=True) as pool:
            for _ in range(count):
                pool.exec("INSERT INTO t VALUES (?)", (self.name,))
        self.rows += count

    def age(self, is_ahead):
        for _ in range(3 * is_ahead):
            self.write(30, self.numbers)
            cli("sql", self.site.url(*self.numbers), ".transfer")
        self.write(5, self.numbers)


def test_two_clusters_that_meet_at_an_address_keep_their_rows(site, origins, ahead, request):
    sides = []
    for name, origin, numbers in zip("ab", origins, [(1, 2, 3), (1, 4, 5)]):
        sides.append(Side(site, name, origin, numbers, request.config.getoption("--earlier")))
        sides[-1].age(name == ahead)
        kill(*sides[-1].nodes.values())
    for side in sides:
        side.launch(*side.numbers[1:])
    for owner, other in itertools.permutations(sides):
        owner.launch(1)
        other.write(5, other.numbers[1:])
        until("the warning", lambda first=owner.nodes[1]: "belongs to another cluster" in first.output())
        owner.write(5, owner.numbers)
        assert [node.output() for side in sides for node in side.nodes.values() if node.poll() not in (None, -9)] == []
        kill(owner.nodes[1])
        assert {side for side, _ in rows_of(owner.nodes[1].directory)} <= {owner.name}
    for side in sides:
        assert ask(site.url(site.leader(*side.numbers[1:])), SIDES) == [(side.name, side.rows)]


def rows_of(directory):
    cli("recover", directory, "--no-port", "--yes")
    return ask(f"dqlite://{directory}/shop?node_linger=0", SIDES)


@pytest.mark.parametrize("option", ["--initial-cluster", "--join"])
def test_restores_that_start_at_once_never_split_the_writes(site, option):
    site.restore("a1")
    site.restore("a2")
    shutil.copytree(site.folder / "a1", site.folder / "a3", ignore=shutil.ignore_patterns("*.sock"))
    done = threading.Event()

    def has_written(number):
        while not done.wait(0.001):
            with suppress(OSError, wire.Failure), closing(wire.Client(site.at(number), PATIENCE)) as client:
                client.open("shop").exec("INSERT INTO t VALUES ('a')")
                return True
        return False

    with ThreadPoolExecutor(3) as threads, ExitStack() as ends:
        ends.callback(done.set)
        written = threads.map(has_written, (1, 2, 3))
        nodes = [site.launch("a", number, option, site.at(1, 2, 3)) for number in (1, 2, 3)]
        until("two refusals", lambda: sum(node.poll() == 1 and "does not serve" in node.output() for node in nodes) >= 2)
    assert sum(written) <= 1


def test_a_restored_node_does_not_serve_beside_the_one_that_it_is_to_join(site):
    site.restore("a1")
    site.restore("a2")
    site.start("a", 1)
    second = site.launch("a", 2, "--join", site.at(1))
    assert second.wait(PATIENCE) == 1 and "does not serve" in second.output()


def test_a_node_that_has_given_way_serves_only_once_its_rival_is_emptied(site):
    listed = ("--initial-cluster", site.at(1, 2, 3))
    site.restore("a1")
    site.restore("a2")
    first = site.start("a", 1, *listed)
    assert site.launch("a", 2, *listed).wait(PATIENCE) == 1
    run(site.url(1, 2, 3), "INSERT INTO t VALUES ('a')")
    kill(first)
    second = site.launch("a", 2, *listed)
    assert second.wait(PATIENCE) == 1 and "at an earlier start" in second.output()
    for node in [site.launch("a", 2, *listed), site.launch("b", 1, *listed), site.launch("b", 3, *listed)]:
        node.wait_until_ready(PATIENCE)
    assert ask(site.url(1), SIDES) == []


def test_only_a_node_that_nobody_has_joined_gives_way_to_the_lost_cluster(site):
    listed = ("--initial-cluster", site.at(1, 2, 3))
    kill(*site.cluster("a", 1, 2, 3).values())
    site.restore("b1")
    restored, old = site.start("b", 1, *listed), [site.launch("a", 2)]
    until("the warning", lambda: "belongs to another cluster" in restored.output())
    run(site.url(1), "INSERT INTO t VALUES ('b')")
    old.append(site.launch("a", 3))
    assert restored.wait(PATIENCE) == 1 and "does not serve" in restored.output()
    kill(*old)
    restored = site.start("b", 1, *listed)
    site.start("b", 4, "--join", site.at(1))
    site.launch("a", 2)
    site.launch("a", 3)
    site.leader(2, 3)
    assert restored.poll() is None
    kill(restored)
    site.start("b", 1, *listed)
    assert ask(site.url(1), SIDES) == [("b", 1)]


@pytest.mark.parametrize("sides", ["ab", "ba"])
def test_an_open_pool_never_moves_to_another_cluster(site, sides):
    """The other one is later or earlier, and has taken the very address."""
    site.restore("a1")
    site.restore("b1")
    for side in "ab":
        kill(site.start(side, 1))
    own, other = sides
    node = site.start(own, 1)
    with quorate.Pool(site.url(1), exactly_once=True) as pool:
        pool.exec(f"INSERT INTO t VALUES ('{own}')")
        kill(node)
        node = site.start(other, 1)
        with pytest.raises(quorate.Error, match=r"leads another cluster.*open the pool again"):
            pool.exec("INSERT INTO t VALUES ('stray')", timeout=2)
        assert ask(site.url(1), SIDES) == []
        kill(node)
        site.start(own, 1)
        assert [tuple(row) for row in pool.query(SIDES)] == [(own, 1)]


def test_a_new_pool_is_refused_although_one_of_two_clusters_has_no_leader(site):
    site.restore("a1")
    site.restore("b4")
    own = site.cluster("a", 1, 2, 3)
    kill(*own.values())
    survivor = site.launch("a", 2)
    site.start("b", 4)

    def is_refused():
        try:
            run(site.url(2, 4), "SELECT 1")
        except quorate.Error as error:
            return "two clusters" in str(error)

    until("the survivor to listen", is_refused)
    kill(survivor)
    run(site.url(2, 4), "SELECT 1")


@pytest.mark.parametrize("refresh", ["on", "off"])
@pytest.mark.parametrize("sides", ["ab", "ba"])
def test_an_open_pool_follows_a_store_that_names_only_another_cluster(site, sides, refresh):
    numbers, store, nodes = {"a": 1, "b": 2}, site.folder / "store.yaml", {}
    for side, number in numbers.items():
        site.restore(f"{side}{number}")
        nodes[side] = site.start(side, number)
        run(site.url(number), f"INSERT INTO t VALUES ('{side}')")
    first, second = sides
    store.write_text(f"- Address: {site.at(numbers[first])}\n")
    with quorate.Pool(f"dqlite:///shop?store={store}&refresh={refresh}") as pool:
        assert pool.query_row(SIDES) == (first, 1)
        until("the store is written", lambda: refresh == "off" or "ID" in store.read_text())
        kill(nodes[first])
        store.write_text(f"- Address: {site.at(numbers[second])}\n")
        assert pool.query_row(SIDES, timeout=4) == (second, 1)
        if refresh == "off":
            site.start(first, numbers[first])
            kill(nodes[second])
            store.write_text(f"- Address: {site.at(numbers[first])}\n")
            assert pool.query_row(SIDES, timeout=4) == (first, 1)


def test_an_open_pool_waits_for_the_election_of_its_own_cluster(site):
    site.restore("a1")
    site.restore("b4")
    own = site.cluster("a", 1, 2, 3)
    with quorate.Pool(site.url(1, 2, 3, 4), exactly_once=True) as pool:
        pool.exec("INSERT INTO t VALUES ('a')")
        site.start("b", 4)
        kill(own.pop(site.leader(1, 2, 3)))
        _, stalled = own.popitem()
        stalled.send_signal(signal.SIGSTOP)
        with pytest.raises(quorate.Error, match="no leader"):
            pool.exec("INSERT INTO t VALUES ('a')", timeout=1.5)
        stalled.send_signal(signal.SIGCONT)
        pool.exec("INSERT INTO t VALUES ('a')")
    assert ask(site.url(1, 2, 3), SIDES) == [("a", 2)]


def test_the_program_of_a_member_uses_no_other_cluster(site):
    site.restore("a1")
    site.restore("b1")
    kill(*site.cluster("a", 1, 2, 3).values())
    site.start("b", 1)
    with pytest.raises(quorate.Error, match="leads another cluster"):
        run(site.embedded("a2") + "&timeout=3s", "INSERT INTO t VALUES ('a')")
    assert ask(site.url(1), SIDES) == []


def test_administration_stays_with_its_cluster_when_the_lost_one_takes_the_address_of_its_leader(site):
    site.restore("a1")
    site.restore("b1")
    kill(site.start("a", 1))
    own = site.cluster("b", 1, 2, 3)
    with quorate.Cluster(site.url(1, 2, 3)) as cluster:
        assert len(cluster.nodes()) == 3
        kill(own[1])
        site.start("a", 1)
        site.leader(2, 3)
        assert len(cluster.nodes()) == 3


def test_of_two_restored_nodes_that_have_missed_each_other_the_later_gives_way(site):
    listed = ("--initial-cluster", site.at(1, 2, 3))
    site.restore("a1")
    site.restore("a2")
    earlier = site.start("a", 2, *listed)
    run(site.url(2), "INSERT INTO t VALUES ('a')")
    earlier.send_signal(signal.SIGSTOP)
    later = site.start("a", 1, *listed)
    earlier.send_signal(signal.SIGCONT)
    assert later.wait(PATIENCE) == 1
    assert ask(site.url(1, 2, 3), SIDES) == [("a", 1)]
