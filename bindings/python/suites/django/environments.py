"""Releases of Django, each with its source package and an environment of its own in target/suites."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
# The long-term release and the newest one, with the oldest Python that each runs on.
RELEASES = {"5.2.20": (3, 10), "6.1.4": (3, 12)}
LONG_TERM, NEWEST = RELEASES
# What a command line may call them.
CHOICES = {"all": list(RELEASES), "long-term": [LONG_TERM], "newest": [NEWEST]} | {version: [version] for version in RELEASES}
# What Django needs, what its tests of databases need, and what ours need.
PACKAGES = ["asgiref", "sqlparse", "docutils", "pillow", "pyyaml", "tblib", "gunicorn", "psycopg[binary]", "pytest"]
PACKAGES += ["dj-database-url"]


def interpreter(oldest: tuple[int, int]) -> str:
    """Return a Python of this version or a later one."""
    if sys.version_info >= oldest:
        return sys.executable
    named = [shutil.which(f"python3.{minor}") for minor in range(oldest[1], 20)]
    of_pyenv = sorted(Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv")).glob("versions/3.*/bin/python3"))
    for found in filter(None, [*named, *of_pyenv]):
        asked = subprocess.run([found, "-c", f"import sys; sys.exit(sys.version_info < {oldest})"], capture_output=True)
        if asked.returncode == 0:
            return str(found)
    sys.exit(f"this release of Django needs Python {oldest[0]}.{oldest[1]} or later: put one into PATH")


class Release:
    """One release, which is installed if it is not there."""

    def __init__(self, version: str) -> None:
        self.version = version
        self.folder = ROOT / "target/suites" / f"django-{version}"
        self.python = self.folder / "venv/bin/python"
        self.source = self.folder / f"django-{version}"
        installed = self.folder / "installed.txt"
        if not installed.exists() or installed.read_text() != " ".join(PACKAGES):
            self._install()
            installed.write_text(" ".join(PACKAGES))

    def _install(self) -> None:
        print(f"installing with pip, into {self.folder.relative_to(ROOT)}: Django {self.version}", *PACKAGES, flush=True)
        subprocess.run([interpreter(RELEASES[self.version]), "-m", "venv", "--clear", self.folder / "venv"], check=True)
        pip = [self.python, "-m", "pip", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, "install", "--no-compile", *PACKAGES], check=True)
        wanted = ["--no-deps", "--no-binary", "django", "--dest", self.folder, f"django=={self.version}"]
        subprocess.run([*pip, "download", *wanted], check=True)
        with tarfile.open(self.folder / f"django-{self.version}.tar.gz") as archive:
            archive.extraction_filter = getattr(tarfile, "data_filter", None)
            archive.extractall(self.folder)

    def environment(self, **variables: str) -> dict[str, str]:
        """Return the variables with which a program finds this release, and the package in the source tree."""
        built = {"QUORATE_LIBRARY": str(ROOT / "target/debug/libquorate.so")}
        path = os.pathsep.join(map(str, [self.source, ROOT / "bindings/python/src", ROOT / "bindings/python/tests", HERE]))
        return {**built, **os.environ, "PYTHONPATH": path, **variables}


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs Python in this folder with each release of Django.")
    parser.add_argument("releases", choices=CHOICES)
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    for release in map(Release, CHOICES[options.releases]):
        if subprocess.run([release.python, *options.arguments], cwd=HERE, env=release.environment()).returncode != 0:
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
