"""Many connections that each hold a little do not make a node run out of memory."""

import resource
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest
import quorate
from dqlite_testing import Node, wire
from support import PATIENCE, Certificates, Nodes, cli, host, preloading, until

MIB = 1 << 20
ROWS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) SELECT i, zeroblob(900) AS v FROM n"


class Crowd:
    def __init__(self, node, tls, stack):
        self.node, self.context, self.stack = node, tls and tls.context(), stack
        self.url = f"dqlite://{node.address}/test" + (f"?{tls.options()}" if tls else "")

    def connect(self, name="test"):
        return self.stack.enter_context(closing(quorate.connect(self.url.replace("/test", f"/{name}", 1), autocommit=True)))

    def plain(self):
        client = self.stack.enter_context(closing(wire.Client(self.node.address, PATIENCE, self.context))).open("test")
        # Temporary tables would move to the disk.
        client.exec("ATTACH ':memory:' AS own")
        return client


@pytest.fixture(params=["defaults", "memory and TLS"])
def crowd(request, tmp_path, limit):
    """At the end, the node commits beside the connections, and takes new ones once they are closed."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    tls = Certificates(tmp_path / "tls") if "TLS" in request.param else None
    arguments = ["--storage", "memory", *tls.of_node] if tls else []
    # A cgroup is charged for neither the code nor the stacks.
    prefix = limit((128 if request.node.callspec.params["limit"] == "cgroup" else 280) * MIB)
    with Node(f"{host()}:9001", tmp_path / "data", tmp_path / "log", node_id=1, arguments=arguments, prefix=prefix) as node:
        node.wait_until_ready(PATIENCE)
        with ExitStack() as stack:
            crowd = Crowd(node, tls, stack)
            writer = crowd.plain()
            writer.exec(f"CREATE TABLE t AS {ROWS}; CREATE TABLE beats (a)")
            yield crowd
            for _ in range(20):
                writer.exec("INSERT INTO beats VALUES (1)")
        cli("sql", crowd.url, "DELETE FROM t WHERE i > 0")
        assert node.poll() is None, node.output()


def is_refused(work, *arguments):
    try:
        work(*arguments)
    except (wire.Failure, quorate.Error) as error:
        if "give the node more memory" not in str(error):
            raise
        return True
    return False


def test_caches_and_buffers_make_room(crowd):
    for _ in range(120):
        connection = crowd.connect()
        assert connection.execute("SELECT max(i) FROM t").fetchall() == [(3000,)]
        assert connection.execute("SELECT ?", [bytes(MIB)]).fetchall() == [(bytes(MIB),)]


@pytest.mark.parametrize("crowd", ["memory and TLS"], indirect=True)
def test_connections_are_refused_before_their_statements(crowd):
    clients = []
    while not is_refused(lambda: clients.append(crowd.plain())):
        clients[-1].exec("CREATE TEMP TABLE x AS SELECT * FROM t LIMIT 300")
    assert len(clients) > 50
    clients[0].query("SELECT max(i) FROM t")
    until("the warning", lambda: "too many connections" in crowd.node.output())
    cli("sql", crowd.url, ".sessions")


def test_temporary_tables_are_refused(crowd):
    clients = [crowd.plain() for _ in range(100)]
    assert 5 < sum(is_refused(client.exec, f"CREATE TABLE own.x AS {ROWS}") for client in clients) < 90


def test_what_frees_memory_is_not_refused(crowd):
    own, clients = crowd.connect("own"), [crowd.plain() for _ in range(100)]
    own.execute("CREATE TABLE t (i, v)")
    # Kept statements use up the memory that SQLite has at hand for small ones.
    for number in [*range(60)] * 3:
        own.execute(f"SELECT i + {number}, v FROM t WHERE rowid = ?", [1]).fetchall()
    own.executescript(f"BEGIN; INSERT INTO t {ROWS} LIMIT 700; SAVEPOINT s; INSERT INTO t VALUES (-1, 0)")
    for rows in (3000, 300, 60, 30):
        tables = (f"CREATE TABLE own.x{rows}_{turn} AS {ROWS} LIMIT {rows}" for turn in range(20))
        assert any(sum(is_refused(one.exec, sql) for one in clients) for sql in tables)
    for sql in ("ROLLBACK TO s", "RELEASE s", "ROLLBACK"):
        own.execute(sql)
    for one in clients:
        one.close()


@pytest.mark.parametrize("size", [0, 3 * MIB])
def test_all_work_at_once(crowd, size):
    def work(connection):
        sql = "SELECT sum(a.i * b.i), ? FROM (SELECT i FROM t LIMIT 30) AS a CROSS JOIN t AS b"
        connection.execute(sql, [bytes(size)]).fetchall()

    connections = [crowd.connect() for _ in range(80)]
    with ThreadPoolExecutor(len(connections)) as threads:
        list(threads.map(lambda connection: is_refused(work, connection), connections))
    work(connections[0])


def test_nodes_without_room_for_a_stack_elect_a_leader(tmp_path):
    fails = tmp_path / "fails"
    with Nodes(tmp_path, [None] * 3, [preloading("failing_stacks.c", fails)] * 3) as nodes:
        fails.touch()
        first = nodes.leader()
        nodes.kill(first)
        assert nodes.leader() != first


# The stream, the connection, and its two buffers.
@pytest.mark.parametrize("allocation", [1, 2, 3, 4])
def test_a_connection_without_memory_is_closed(tmp_path, allocation):
    fails = tmp_path / "fails"
    with Nodes(tmp_path, [None], [preloading("failing_malloc.c", fails)]) as nodes:
        fails.write_bytes(bytes(allocation))
        with socket.create_connection(tuple(nodes.address(0).split(":")), PATIENCE) as link, suppress(ConnectionResetError):
            assert link.recv(1) == b""
        fails.unlink()
        cli("sql", nodes.url(), "CREATE TABLE t (a)")
        nodes.check()
