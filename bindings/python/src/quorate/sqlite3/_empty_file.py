"""A database in the place of an empty file, as `tempfile.mkstemp` leaves it.

The file is replaced by a link to a new directory beside it. Its program can still delete it with `os.unlink`, and one that
reads or copies it as a file gets an error. Once the link is deleted, the process that has made it removes the directory.
"""

from __future__ import annotations

import atexit
import fcntl
import os
import re
import shutil
import stat
import sys
import tempfile
import time
from contextlib import suppress
from typing import NamedTuple

from quorate._process import PerProcess

_MARK = "-dqlite-"
# The most links that are watched. Each takes a descriptor.
_MOST_WATCHED = 64
# In seconds.
_LOCK_TIMEOUT = 5.0


class _Made(NamedTuple):
    link: str
    directory: str
    identity: os.stat_result
    """Tells the directory from another one of its name."""


# By a descriptor of the link itself, which tells whether it was deleted or only renamed.
_links: PerProcess[dict[int, _Made]] = PerProcess(dict)


def convert(path: str) -> bool:
    """Replace the file at a path if it is empty, the user's own, and has no other name. Return whether the path
    is now a link to a directory of this kind."""
    try:
        # Nodes run only on Linux.
        if sys.platform != "linux" or not _is_replaceable(os.lstat(path)):
            return is_ours(path)
    except OSError:
        return False
    try:
        file = os.open(path, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:
        # Another program may have come first.
        if is_ours(path):
            return True
        raise
    try:
        _lock(file)
        found = os.lstat(path)
        if not os.path.samestat(found, os.fstat(file)) or not _is_replaceable(found):
            return is_ours(path)
        _replace(path)
    finally:
        os.close(file)
    return True


def is_ours(path: str) -> bool:
    """Return whether a path is a link that `convert` has made."""
    return os.path.islink(path) and re.fullmatch(rf"[^/]*{_MARK}\w+", os.readlink(path)) is not None


def _lock(file: int) -> None:
    """Wait for another user of the file that replaces it."""
    until = time.monotonic() + _LOCK_TIMEOUT
    while True:
        try:
            return fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if time.monotonic() > until:
                raise
        time.sleep(0.005)


def _is_replaceable(file: os.stat_result) -> bool:
    return stat.S_ISREG(file.st_mode) and file.st_size == 0 and file.st_nlink == 1 and file.st_uid == os.geteuid()


def _replace(path: str) -> None:
    folder, name = os.path.split(path)
    directory = tempfile.mkdtemp(prefix=name + _MARK, dir=folder)
    link = os.path.join(directory, "link")
    try:
        os.symlink(os.path.basename(directory), link)
        os.replace(link, path)
    except OSError:
        shutil.rmtree(directory, ignore_errors=True)
        raise
    links = _links.get()
    links[os.open(path, os.O_PATH | os.O_NOFOLLOW)] = _Made(path, directory, os.lstat(directory))
    for oldest in list(links)[:-_MOST_WATCHED]:
        if links.pop(oldest, None):
            os.close(oldest)


def remove_abandoned() -> None:
    """Remove the directories that this process has made, and whose links were deleted."""
    links = _links.get()
    for descriptor in list(links):
        # Another thread may do the same.
        if (made := links.pop(descriptor, None)) is None:
            continue
        if os.fstat(descriptor).st_nlink:
            links[descriptor] = made
            continue
        os.close(descriptor)
        with suppress(OSError):
            is_linked_again = os.path.realpath(made.link) == os.path.realpath(made.directory)
            if not is_linked_again and os.path.samestat(os.lstat(made.directory), made.identity):
                shutil.rmtree(made.directory)


atexit.register(remove_abandoned)
