"""Holders of write locks on two machines, of which one dies: holders.py FOLDER SECONDS. It needs root.

Each holder has a database of its own, for which another writer waits. Those of the dead machine must lose their locks
within 10 s. Those of the other keep theirs for SECONDS, although their program is stopped and 5% of their packets are lost.
"""

import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import product
from pathlib import Path

from dqlite_testing import Node, wire
from dqlite_testing.wire import text, word
from network import NET, Network, run
from support import Certificates

FOLDER, DEAD, LIVE = Path(sys.argv[1]), 0, 1
TLS = Certificates(FOLDER / "tls")
LONG_WAIT, BUSY = wire.LIMITS_WAIT | 0x2000 | 2000, 5
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"
STATES = ["idle", "written", "half-request", "answer-on-its-way", "waiting", "with-waiters", "running"]
# The kernel probes a closed window often enough only from Linux 6.15 on.
STATES += ["rows-unread", "returning-unread"] * Path("/proc/sys/net/ipv4/tcp_rto_max_ms").exists()
# An endless statement takes a processor, and only the native protocol waits for long.
CASES = [
    (machine, state, has_tls, is_native)
    for machine, state, has_tls, is_native in product([DEAD, LIVE], STATES, [False, True], [False, True])
    if state != "running" or (machine == DEAD and has_tls != is_native)
]


def connect(case, is_native):
    client = wire.Client(f"{NET}.254:{9001 + case[2]}", 300, TLS.context() if case[2] else None)
    name = "_".join(map(str, case))
    client.socket.sendall(wire.request(wire.OPEN, text(name) + word(0) + text(""), extra=wire.OPENS_NATIVE * is_native))
    client.receive()
    return client


def request(sql):
    return wire.request(wire.EXEC_SQL, word(0) + text(sql), extra=LONG_WAIT)


def take_lock(case):
    """Yield once the holder is in its state, and then commit."""
    _, state, _, is_native = case
    client = connect(case, is_native)
    waiters = [connect(case, True) for _ in range(3 * (state == "with-waiters"))]
    if state in ("answer-on-its-way", "waiting"):
        # A later statement of a text waits in both protocols.
        client.socket.sendall(request("BEGIN; INSERT INTO t VALUES ('holder')"))
    else:
        client.exec("BEGIN IMMEDIATE" + "; INSERT INTO t VALUES ('holder')" * (state != "idle"))
    for waiter in waiters:
        waiter.socket.sendall(request("BEGIN IMMEDIATE"))
    if state == "running":
        client.start_query(f"{ENDLESS} SELECT count(*) FROM n")
    elif state == "rows-unread":
        client.start_query(f"{ENDLESS} SELECT zeroblob(3000) FROM n LIMIT 1000")
    elif state == "returning-unread":
        client.start_query(f"{ENDLESS} INSERT INTO t SELECT i FROM n LIMIT 1000 RETURNING zeroblob(3000)")
    commit, cut = request("INSERT INTO t VALUES ('committed'); COMMIT"), 20 * (state == "half-request")
    client.socket.sendall(commit[:cut])
    yield
    while state.endswith(("way", "waiting", "unread")) and not client.receive().is_last():
        pass
    client.socket.sendall(commit[cut:])
    client.receive()


def hold(machine):
    holders = [take_lock(case) for case in CASES if case[0] == machine]
    for holder in holders:
        next(holder)
    print(flush=True)
    sys.stdin.readline()
    for holder in holders:
        next(holder, None)


def write(case):
    """Return when the write has succeeded. Like go-dqlite, a plain client is refused at once, and tries again."""
    with closing(connect(case, case[3])) as client:
        while True:
            client.socket.sendall(request("INSERT INTO t VALUES ('other')"))
            try:
                client.receive()
                return time.monotonic()
            except wire.Failure as failure:
                assert failure.code == BUSY, failure
                time.sleep(0.2)


def main(seconds):
    network = Network(2)
    with ThreadPoolExecutor(len(CASES)) as threads, ExitStack() as stack:
        for has_tls in (False, True):
            node = Node(f"{NET}.254:{9001 + has_tls}", FOLDER / str(has_tls), FOLDER / "log", arguments=TLS.of_node * has_tls)
            stack.enter_context(node).wait_until_ready()
        owners = {case: connect(case, False) for case in CASES}
        for case, owner in owners.items():
            owner.exec("CREATE TABLE t (a)" + "; BEGIN IMMEDIATE" * (case[1] in ("answer-on-its-way", "waiting")))
        programs = {}
        for machine in (LIVE, DEAD):
            command = [*network.prefix(machine), sys.executable, __file__, FOLDER, "hold", str(machine)]
            programs[machine] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            stack.callback(programs[machine].kill)
            assert programs[machine].stdout.readline()
        programs[LIVE].send_signal(signal.SIGSTOP)
        for prefix, source in (([], network.host(LIVE)), (network.prefix(LIVE), f"{NET}.254")):
            rule = f"type filter hook input priority 0; ip saddr {source} numgen random mod 100 < 5 drop;"
            run(*prefix, "nft", f"table ip firewall {{ chain losses {{ {rule} }}; }}")
        # The kernel's pauses grow with the age of a state.
        time.sleep(seconds / 4)
        run(*network.prefix(DEAD), "ip", "address", "flush", "dev", "eth0")
        died = time.monotonic()
        writes = {case: threads.submit(write, case) for case in CASES}
        for state, pause in (("answer-on-its-way", 0), ("waiting", 4)):
            time.sleep(pause)
            for case in (case for case in CASES if case[1] == state):
                owners[case].exec("ROLLBACK")
        time.sleep(max(0, died + seconds - time.monotonic()))
        wrong = [case for case in CASES if writes[case].done() != (case[0] == DEAD)]
        assert wrong == [], wrong
        gaps = [writes[case].result() - died for case in CASES if case[0] == DEAD]
        print(f"{len(gaps)} dead holders: gaps of {min(gaps):.1f} to {max(gaps):.1f} s; {len(CASES) - len(gaps)} live ones")
        assert max(gaps) <= 10
        network.remove_firewall(LIVE)
        run("nft", "delete table ip firewall")
        programs[LIVE].send_signal(signal.SIGCONT)
        programs[LIVE].communicate(b"\n")
        for case, owner in owners.items():
            writes[case].result()
            values = [value for (value,) in wire.rows(owner.query("SELECT a FROM t ORDER BY rowid DESC LIMIT 2"))]
            assert values == ["other"] + ["committed"] * (case[0] == LIVE), (case, values)


if sys.argv[2] == "hold":
    hold(int(sys.argv[3]))
else:
    main(float(sys.argv[2]))
