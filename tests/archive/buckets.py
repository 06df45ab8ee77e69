"""A remote for the tests: a folder behind the real rclone."""

import os
import shutil

from archives import wait_for

WRAPPER = """#!/bin/sh
echo "$*" >>{0}/calls
case "$*" in $(cat {0}/fails)) echo the remote is down >&2; exit 1 ;; esac
while case "$*" in $(cat {0}/waits)) true ;; *) false ;; esac; do sleep 0.1; done
tee -a {0}/calls | {1} "$@"
"""


class Bucket:
    """A folder behind the real rclone, whose calls are logged. Those that match a pattern fail, or wait."""

    def __init__(self, top, tools="tools"):
        self.path, self.remote, self.tools = (top / "bucket", f":local:{top}/bucket", top / tools)
        self.tools.mkdir()
        self.set(rclone=WRAPPER.format(self.tools, shutil.which("rclone")), fails="", waits="", calls="")
        (self.tools / "rclone").chmod(0o700)

    def entrance(self):
        """Return the beginning of a command whose rclone is this one."""
        return ["env", f"PATH={self.tools}:{os.environ['PATH']}"]

    def set(self, **texts):
        for name, text in texts.items():
            (self.tools / name).write_text(text)

    def calls(self):
        return (self.tools / "calls").read_text()

    def await_files(self, archive, paths):
        def has(path):
            copy = self.path / path.relative_to(archive)
            return copy.exists() and copy.read_bytes() == path.read_bytes()

        wait_for("the older files", lambda: all(map(has, paths)) or None)
