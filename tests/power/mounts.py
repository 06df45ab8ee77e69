"""The file systems of the machines: disk0, disk1 and so on, in the working directory.

All is mounted in a namespace of the test's own, and each loop device is detached with its mount. So nothing stays, however
the test ends.
"""

from __future__ import annotations

import os
import random
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from journal import BLOCK, Cut

SERVER = Path(__file__).with_name("disk.py")
# The command that makes each file system, and the options of its mount.
FILE_SYSTEMS = {
    # Without noauto_da_alloc, ext4 makes up for a missing fsync before a rename.
    "ext4": ("mkfs.ext4 -q -b 4096 -N 512 -J size=4 -E nodiscard", "noauto_da_alloc,noinit_itable"),
    "xfs": ("mkfs.xfs -q -K -s size=4096", "nouuid"),
    # Its fsync makes the least of other files durable.
    "btrfs": ("mkfs.btrfs -q -K -m single", "nodiscard"),
}


def run(*command: object, descriptors: tuple[int, ...] = ()) -> None:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, pass_fds=descriptors, timeout=120)
    if done.returncode:
        raise OSError(f"{' '.join(done.args)}: {done.stdout}{done.stderr}")


@contextmanager
def mounted(source: object, target: Path, *options: str, descriptors: tuple[int, ...] = ()) -> Iterator[None]:
    run("mount", "--no-mtab", "--internal-only", *options, source, target, descriptors=descriptors)
    try:
        yield
    finally:
        run("umount", "--no-mtab", "--lazy", target)


@contextmanager
def machines(file_system: str, count: int) -> Iterator[None]:
    """Mount the files image0 and so on, and give the machines a new boot id."""
    with ExitStack() as stack:
        Path("boot").write_text(f"{uuid.uuid4()}\n")
        stack.enter_context(mounted("boot", Path("/proc/sys/kernel/random/boot_id"), "--bind"))
        for number in range(count):
            Path(f"disk{number}").mkdir(exist_ok=True)
            options = f"loop,{FILE_SYSTEMS[file_system][1]}"
            stack.enter_context(mounted(f"image{number}", Path(f"disk{number}"), "-t", file_system, "-o", options))
        yield


@contextmanager
def recorded(file_system: str, count: int, journal: Path) -> Iterator[None]:
    """Mount new file systems whose writes go to the journal."""
    with ExitStack() as stack:
        for number in range(count):
            image, device = Path(f"image{number}"), os.open("/dev/fuse", os.O_RDWR)
            image.write_bytes(b"")
            # As the last process of our namespace, it would wait for itself to write the last blocks.
            command = ["unshare", "--mount", sys.executable, SERVER, str(device), str(number), journal]
            server = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=[device])
            stack.enter_context(server)
            stack.callback(server.kill)
            assert server.stdin and server.stdout and server.stdout.readline()
            options = f"fd={device},rootmode=100600,user_id=0,group_id=0"
            stack.enter_context(mounted("disk", image.resolve(), "-c", "-t", "fuse", "-o", options, descriptors=(device,)))
            os.close(device)
            server.stdin.close()
            # On a device, and not on the file, mkfs writes whole blocks.
            losetup = ["losetup", "--find", "--show", "--sector-size", str(BLOCK), image]
            loop = subprocess.run(losetup, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
            try:
                run(*FILE_SYSTEMS[file_system][0].split(), loop)
            finally:
                run("losetup", "--detach", loop)
        stack.enter_context(machines(file_system, count))
        yield


@contextmanager
def after(cut: Cut, file_system: str, chance: random.Random) -> Iterator[None]:
    """Mount what a cut has left. Each disk that was not being flushed keeps none, half or all of its cached blocks."""
    for number, disk in enumerate(cut.disks):
        image = Path(f"image{number}")
        image.unlink()
        disk.save(image, cut.share if number == cut.flushed else chance.choice([0, 0.5, 1]), chance)
    with machines(file_system, len(cut.disks)):
        yield
