"""Runs the commands of docs/disaster-recovery.md in their order, with this test's addresses, times and folders."""

import getpass
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from archives import PROGRAM, ROOT, TABLE, Archiver, insert, quorate, run, serving

PAGE = (ROOT / "docs/disaster-recovery.md").read_text()


def commands():
    for kind, block in re.findall(r"(?s)```(\w+)\n(.*?)```", PAGE):
        yield from re.findall(r"(?m)^ *(\S.*)" if kind == "sh" else r"(?m)^ *\$ (.*)", block)


def rows(url):
    with quorate.Pool(url) as pool:
        return pool.query_row("SELECT group_concat(n) FROM t")[0]


def test_the_commands_of_the_manual(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RCLONE_CONFIG_S3_TYPE", "local")
    monkeypatch.setenv("PATH", str(Path(PROGRAM).parent), prepend=":")
    new = tmp_path / "new"
    ours = {"127.0.0.1:9001": node.address(0), "/var/lib/quorate": str(new), "quorate:": f"{getpass.getuser()}:"}

    def words(line):
        return shlex.split(re.sub("|".join(map(re.escape, ours)), lambda found: ours[found[0]], line))

    first, *rest = commands()
    archiver = Archiver("", tmp_path / "archive")
    archiver.command[archiver.command.index(PROGRAM) :] = words(first)
    with archiver:
        run("sql", shop := node.url("shop"), TABLE)
        ours["2026-03-01 14:30 UTC"] = str(insert(shop, 1))
        run("sql", shop, "DELETE FROM t")
        archiver.catch_up()
        ours["1/4711"] = subprocess.check_output(words(rest.pop(0)), text=True).splitlines()[-1].split()[0]
        while "s3:" not in rest[0]:
            subprocess.run(words(rest.pop(0)), check=True)
        assert rows(node.url("shop_before")) == "1"
        insert(shop, 2)
        before = rows(shop)
        archiver.upload()

        archiver.end(signal.SIGKILL)
        node.destroy()
        shutil.rmtree("archive")
        for line in rest:
            subprocess.run(words(line), check=True)
        with serving(new, node.address(0)):
            assert rows(shop) == before
            archiver.start()
            archiver.upload()
    assert re.findall(r"timeline (\d) covers", run("restore", "s3:bucket/archive", "--list")) == ["1", "2"]
    for time in re.findall(r'`"?([^`"|]+)"?`(?=.* \| .)', PAGE.partition("| `--at` | means |")[2].partition("\n\n")[0]):
        run("restore", "archive", "--list", "--at", time)
