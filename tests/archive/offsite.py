"""The copy of an archive on a real S3 server: a slow link, a long outage, and a week of files. README.md has the details."""

from __future__ import annotations

import argparse
import itertools
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

from archives import HOST, ROOT, TABLE, Archiver, Nodes, files, numbers, periods, quorate, run
from not_run import not_run
from synthetic import Past

# There is no network but loopback, and the end of the first process ends all others.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
# SeaweedFS names sockets in /tmp after its ports, which two runs must not share.
S3, LINK, PROMETHEUS = random.randrange(2000, 8000, 4), 8334, 8990
RATE, DAY = 1 << 20, 86400


def until(what: str, condition: Callable[[], object], seconds: float) -> float:
    """Return how long it took."""
    began = time.monotonic()
    while not condition():
        assert time.monotonic() < began + seconds, f"waited {seconds} s for {what}"
        time.sleep(0.5)
    return time.monotonic() - began


@contextmanager
def server(*command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


class Link:
    """The way to the remote `slow`. All uploads share its rate. While it is down, it swallows all that it gets."""

    def __init__(self) -> None:
        self.is_down, self.sent, self.free_at, self.lock = False, 0, 0.0, threading.Lock()
        threading.Thread(target=self.serve, args=[socket.create_server((HOST, LINK))], daemon=True).start()

    def serve(self, listener: socket.socket) -> None:
        while True:
            ends = listener.accept()[0], socket.create_connection((HOST, S3))
            for way in [(*ends, True), (*ends[::-1], False)]:
                threading.Thread(target=self.carry, args=way, daemon=True).start()

    def carry(self, source: socket.socket, target: socket.socket, is_upload: bool) -> None:
        is_lost = False
        with suppress(OSError):
            while part := source.recv(32768):
                if is_upload:
                    with self.lock:
                        self.sent += len(part)
                        self.free_at = due = max(self.free_at, time.monotonic()) + len(part) / RATE
                    time.sleep(max(0, due - time.monotonic()))
                if not (is_lost := is_lost or self.is_down):
                    target.sendall(part)
            target.shutdown(socket.SHUT_WR)


@contextmanager
def writing(url: str) -> Iterator[list[float]]:
    """Insert 20 rows a second, and yield when each was acknowledged."""
    times: list[float] = []
    ends = threading.Event()

    def write() -> None:
        while not ends.wait(0.05):
            pool.exec("INSERT INTO t (n) VALUES (?)", [len(times)])
            times.append(time.monotonic())

    with quorate.Pool(url) as pool, ThreadPoolExecutor(1) as thread:
        writer = thread.submit(write)
        try:
            yield times
        finally:
            ends.set()
        writer.result()


def remote_lag(archiver: Archiver) -> float:
    return archiver.metrics()["remote_lag_seconds"]


def stored(folder: str) -> list[str]:
    return subprocess.check_output(["rclone", "lsf", "-R", "--files-only", f"fast:bucket/{folder}"], text=True).split()


def loss(top: Path, node: Nodes, link: Link) -> None:
    for number in range(10):
        run("sql", node.url("large"), f"CREATE TABLE t{number} AS SELECT randomblob(10000000)")
    with Archiver(node.url(), archive := top / "archive", "--remote", "fast:bucket/loss") as archiver:
        archiver.upload()
    # The second base backup is due after a minute.
    archiver, sent, lags = Archiver(node.url(), archive, "--remote", "slow:bucket/loss", "--retention", "2m"), link.sent, []
    archiver.start()
    with writing(node.url()) as times:
        until("the next base backup", lambda: link.sent > sent + 3e6, 120)
        until("half of it", lambda: lags.append(remote_lag(archiver)) or link.sent > sent + 50e6, 120)
        link.is_down, lost_at = True, time.monotonic()
        archiver.end(signal.SIGKILL)
    assert files(archive, "base")[1].stat().st_size > 100e6 and sum("base" in name for name in stored("loss")) == 1
    node.destroy()
    shutil.rmtree(archive)
    found = numbers("fast:bucket/loss", "--database", "app")
    missing = lost_at - times[len(found) - 1]
    print(f"amid a base backup, {missing:.2f} s are lost; the lag was {median(lags):.2f} s, at most {max(lags):.2f} s")
    assert found == list(range(len(found))) and missing <= 3
    link.is_down = False


def outage(top: Path, node: Nodes, link: Link) -> None:
    def firing() -> set[str]:
        alerts = json.load(urllib.request.urlopen(f"http://{HOST}:{PROMETHEUS}/api/v1/alerts"))["data"]["alerts"]
        names = {alert["labels"]["alertname"] for alert in alerts if alert["state"] == "firing"}
        return {name for name in names if "Archive" in name}

    archiver = Archiver(node.url(), top / "archive", "--remote", "slow:bucket/outage")
    job = {"job_name": "quorate-archive", "static_configs": [{"targets": [archiver.monitor]}]}
    config = {"rule_files": [f"{ROOT}/scripts/prometheus/alerts.yml"], "scrape_configs": [job]}
    (top / "config").write_text(json.dumps({"global": {"scrape_interval": "5s", "evaluation_interval": "5s"}, **config}))
    options = [f"--config.file={top}/config", f"--storage.tsdb.path={top}/tsdb", f"--web.listen-address={HOST}:{PROMETHEUS}"]
    with archiver, server("prometheus", *options), writing(node.url()) as times:
        archiver.upload()
        link.is_down = True
        fired = until("the alert", lambda: remote_lag(archiver) > 60 and firing(), 300)
        time.sleep(300 - fired)
        assert firing() == {"QuorateArchiveRemoteLags"}
        link.is_down = False
        caught_up = until("the copy", lambda: remote_lag(archiver) < 3, 120)
        until("the end of the alert", lambda: not firing(), 30)
    assert numbers("fast:bucket/outage") == list(range(len(times))) and len(periods("fast:bucket/outage")) == 1
    print(f"the alert fired {fired:.0f} s into an outage of 300 s; {caught_up:.0f} s after its end the copy was current")


def processor_time(archiver: Archiver) -> float:
    """With that of its children."""
    return sum(map(int, Path(f"/proc/{archiver.process.pid}/stat").read_text().split()[13:17])) / os.sysconf("SC_CLK_TCK")


def week(top: Path, node: Nodes, _: Link) -> None:
    end, sizes = int(time.time()) // 300 * 300, {"day": 1, "week": 7}
    for name, days in sizes.items():
        past = Past(top / name, end - days * DAY)
        for _day in range(days):
            past.add_base()
            past.add(DAY, 300)
        subprocess.run(["rclone", "copy", "--s3-no-head", "--transfers=16", top / name, f"fast:bucket/{name}"], check=True)
        print(f"a {name} has {len(files(top / name))} files")
    with ExitStack() as stack:
        both = [stack.enter_context(Archiver(node.url(), top / name, "--remote", f"fast:bucket/{name}")) for name in sizes]
        target, costs = stack.enter_context(Nodes(top / "target")), []
        # Without the start, and with one round of merging and listing.
        until("the uploads", lambda: max(map(remote_lag, both)) < 3, 120)
        time.sleep(20)
        began, start = time.monotonic(), list(map(processor_time, both))
        for place, name in itertools.product([top, "fast:bucket"], sizes):
            before, url = os.times(), target.url(f"copy{len(costs)}")
            run("restore", f"{place}/{name}", url, "--database", "app", "--at", f"@{end}")
            after = os.times()
            costs.append(sum(after[2:4]) - sum(before[2:4]))
            print(f"a restore from {place}/{name}: {after.elapsed - before.elapsed:.1f} s, and {costs[-1]:.2f} s of CPU")
            assert str(end) in run("sql", url, "SELECT n FROM t")
        time.sleep(max(0, began + 300 - time.monotonic()))
        costs += [(processor_time(one) - used) / (time.monotonic() - began) for one, used in zip(both, start)]
        print(f"an idle archiver and its rclone take {costs[-2]:.1%} of a core with a day, and {costs[-1]:.1%} with a week")
    assert all(long < 1.5 * short for short, long in zip(costs[::2], costs[1::2]))


@contextmanager
def s3(top: str) -> Iterator[Link]:
    key, secret = "test", os.urandom(16).hex()
    for name, port in {"FAST": S3, "SLOW": LINK}.items():
        settings = {"TYPE": "s3", "PROVIDER": "SeaweedFS", "ENDPOINT": f"http://{HOST}:{port}"}
        settings |= {"ACCESS_KEY_ID": key, "SECRET_ACCESS_KEY": secret}
        os.environ.update({f"RCLONE_CONFIG_{name}_{setting}": value for setting, value in settings.items()})
    command = ["env", f"AWS_ACCESS_KEY_ID={key}", f"AWS_SECRET_ACCESS_KEY={secret}", "weed", f"-logdir={top}"]
    command += ["server", "-s3", f"-dir={top}", "-volume.minFreeSpace=500MiB"]
    command += [f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false", "-master.volumeSizeLimitMB=128", "-volume.max=30"]
    command += [f"-{part}.port={S3 + place}" for place, part in enumerate(["s3", "master", "volume", "filer"])]
    with server(*command):
        touch = ["rclone", "copy", "--retries=1", "--low-level-retries=1", __file__, "fast:bucket"]
        until("S3", lambda: subprocess.run(touch, capture_output=True).returncode == 0, 120)
        yield Link()


def main() -> int:
    parts = {part.__name__: part for part in (loss, outage, week)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"some of {', '.join(parts)}; all without one")
    chosen = [parts[name] for name in parser.parse_args().parts or parts]
    if os.getpid() != 1:
        if subprocess.run([*NAMESPACES, "true"], capture_output=True).returncode:
            not_run("the archiver on S3", "it needs root")
            return 0
        settings = {name: value for name, value in os.environ.items() if not re.search("(?i)^AWS_|proxy", name)}
        settings["PATH"] += f":/usr/sbin:/sbin:{ROOT}/target/weed/bin:{ROOT}/target/prometheus"
        return subprocess.run([*NAMESPACES, sys.executable, "-u", *sys.argv], env=settings).returncode
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory() as data, s3(data) as link:
        for part in chosen:
            with tempfile.TemporaryDirectory() as top, Nodes(Path(top, "nodes")) as node:
                run("sql", node.url(), TABLE)
                part(Path(top), node, link)
    return 0


if __name__ == "__main__":
    sys.exit(main())
