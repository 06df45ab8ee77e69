"""Upgrades the Debian package of the last release to this tree's, with dpkg, edited settings and no terminal.

Each package is made by its own scripts/deb.sh, around stand-ins for the compiled files, and installed into a temporary root.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path

from release import ROOT, last_commit

PARTS = ("scripts", "Cargo.toml", "build.rs", "CHANGELOG.md", "LICENSE-MIT")
INSTALL = """version=$(sed -n 's/^version = "\\(.*\\)"/\\1/p' Cargo.toml | head -n 1)
for file in "$PREFIX/bin/quorate" "$LIBDIR/libquorate.so.$version"; do install -D /bin/true "$DESTDIR$file"; done
install -D /bin/true target/release/stage/symbols/quorate.debug
install -D -m 644 /dev/null "$DESTDIR$PREFIX/share/man/man1/quorate.1"
mkdir -p "$DESTDIR$PREFIX/share/zsh/site-functions"
"""
OWN = "QUORATE_ADDRESS=db1:9001\n"
PORTS = [
    ("10.0.0.1:9001", "", "10.0.0.1:9001"),
    ('"[2001:db8::1]:9001"', "", "[2001:db8::1]:9001"),
    ("db1:9001", "quorate-tls.json", None),
    ("127.0.0.1:9001", "", None),
    ("127.0.0.1:9001", "--bind 0.0.0.0:9001", "127.0.0.1:9001\n0.0.0.0:9001"),
    ('"@quorate-5faa998476b6869c"', "", None),
]


def run(*words: object, cwd: Path | None = None, path: str = "") -> None:
    environment = {"PATH": f"{path}{os.environ['PATH']}:/usr/sbin:/sbin"}
    done = subprocess.run(
        list(map(str, words)), cwd=cwd, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr


def package(top: Path, commit: str | None) -> Path:
    tree = top / (commit or "tree")
    tree.mkdir()
    if commit:
        run("git", "-C", ROOT, "archive", "--output", top / "files.tar", commit, *PARTS)
    else:
        with tarfile.open(top / "files.tar", "w") as files:
            for part in PARTS:
                files.add(ROOT / part, part)
    run("tar", "-xf", top / "files.tar", cwd=tree)
    (tree / "scripts/install.sh").write_text(INSTALL)
    run("sh", "scripts/deb.sh", cwd=tree)
    (made,) = tree.glob("target/packages/quorate_*.deb")
    return made


def machine(top: Path) -> Callable[..., None]:
    """Make an empty root, and return its dpkg."""
    root = top / "machine"
    shutil.rmtree(root, ignore_errors=True)
    (root / "var/lib/dpkg").mkdir(parents=True)

    def dpkg(*words: object) -> None:
        forced = ("--force-script-chrootless,depends,not-root", "--refuse-confold,confdef")
        run("dpkg", f"--root={root}", f"--log={top}/log", *forced, *words, path=f"{top}/tools:")

    return dpkg


def check(top: Path, old: Path | None, new: Path, edits: bool) -> None:
    settings, dpkg = top / "machine/etc/default/quorate", machine(top)
    dpkg("--install", old or new)
    assert "QUORATE_ADDRESS=127.0.0.1:9001" in settings.read_text()
    if edits:
        settings.write_text(OWN)
    before = settings.read_text()
    for step in (["--install", new], ["--install", new], ["--remove", "quorate"], ["--install", new]):
        dpkg(*step)
        assert [*settings.parent.iterdir()] == [settings] and settings.read_text() == before, step
    dpkg("--purge", "quorate")
    assert not settings.exists()


def check_port(top: Path, old: Path, new: Path, address: str, more: str, recorded: str | None) -> None:
    """An upgrade keeps a port open that was, and no other. `more` is a further option of the node, or a further file."""
    root = top / "machine"
    data, dpkg = root / "var/lib/quorate", machine(top)
    dpkg("--install", old)
    data.mkdir()
    (data / "quorate-node.yaml").write_text(f"- ID: 7\n  Address: {address}\n  Role: 0\n")
    if more.startswith("--"):
        (root / "etc/default/quorate").write_text(f'QUORATE_NODE_OPTIONS="{more}"\n')
    elif more:
        (data / more).touch()
    record = data / "quorate-no-tls"
    dpkg("--install", new)
    assert (record.read_text().strip() if record.exists() else None) == recorded, (address, more)
    record.unlink(missing_ok=True)
    dpkg("--install", new)
    assert not record.exists()


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        top = Path(folder)
        # The scripts of the package must not change this machine.
        (top / "tools").mkdir()
        for name in ("getent", "useradd", "systemctl"):
            (top / "tools" / name).symlink_to("/bin/true")
        new = package(top, None)
        for release in (None, last_commit()):
            old = package(top, release) if release else None
            for edits in (False, True):
                check(top, old, new, edits)
            if old:
                for port in PORTS:
                    check_port(top, old, new, *port)
            print(f"ok: from {release or 'this tree'}")


if __name__ == "__main__":
    main()
