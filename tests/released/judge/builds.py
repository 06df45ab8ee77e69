"""A release or today's code, and the combinations of them on which a program runs."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
WORK = ROOT / "target/released/judge"
TODAY = "today"


@dataclass(frozen=True)
class Build:
    name: str

    @cached_property
    def source(self) -> Path:
        if self.name == TODAY:
            return ROOT
        folder = WORK / self.name / "source"
        folder.mkdir(parents=True, exist_ok=True)
        parts = ["include", "bindings", "docs", "README.md", "tests/conformance"]
        archive = subprocess.check_output(["git", "archive", self.name, *parts], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        return folder

    @cached_property
    def folder(self) -> Path:
        """Has the program and the library. A release is built first, unless that is done."""
        if self.name == TODAY:
            return ROOT / "target/debug"
        builds = os.environ.get("RELEASE_BUILDS", "target/released/builds")
        return Path(subprocess.check_output(["tests/released/build.sh", self.name, builds], cwd=ROOT, text=True).strip())

    @cached_property
    def libraries(self) -> Path:
        """Has the library by its soname, and a file for pkg-config."""
        if self.name == TODAY:
            return ROOT / "target/debug-library"
        folder = WORK / self.name / "lib"
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        for name in ("libquorate.so", "libquorate.so.0"):
            (folder / name).symlink_to(self.folder / "libquorate.so")
        (folder / "quorate.pc").write_text(f"Name: quorate\nDescription: -\nVersion: 0\nLibs: -L{folder} -lquorate\n")
        return folder

    @property
    def environment(self) -> dict[str, str]:
        engine = {} if self.name == TODAY else {"QUORATE_LIBDQLITE": str(self.folder / "engine/libdqlite.so.0")}
        return {
            **{name: value for name, value in os.environ.items() if not name.startswith(("PG", "QUORATE_"))},
            **engine,
            "QUORATE_LIBRARY": str(self.folder / "libquorate.so"),
            "QUORATE_PROGRAM": str(self.folder / "quorate"),
            "LD_LIBRARY_PATH": str(self.libraries),
            "PYTHONPATH": str(self.source / "bindings/python/src"),
            "TZ": "UTC",
        }


@dataclass(frozen=True)
class Side:
    """A program is compiled against `bindings`, loads `library`, and talks to `node`, whose rows `writer` has written."""

    bindings: Build
    library: Build
    node: Build
    writer: Build
    options: str = ""


@cache
def compiled(build: Build, name: str, *files: Path) -> str:
    """Return a program in C or Go that was built against `build`."""
    folder = WORK / build.name / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    include, program = f"-I{build.source / 'include'}", str(folder / "program")
    if files[0].suffix == ".c":
        subprocess.run(["cc", "-pthread", include, *files, f"-L{build.libraries}", "-lquorate", "-o", program], check=True)
        return program
    for file in files:
        text = re.sub(r"(?m)^package \w+$", "package main", file.read_text("utf-8"))
        (folder / file.name.replace("_test", "")).write_text(text, "utf-8")
    pgx = re.findall(r"github.com/jackc/pgx/v5 \S+", (ROOT / "bindings/go/compat/go.mod").read_text("utf-8"))[0]
    module = "github.com/quorate/quorate/bindings/go"
    lines = ["module probe", "go 1.25", f"require {pgx}", f"require {module} v0.0.0"]
    (folder / "go.mod").write_text("\n".join([*lines, f'replace {module} => "{build.source}/bindings/go"\n']), "utf-8")
    shutil.copy(ROOT / "bindings/go/compat/go.sum", folder)
    settings = {"GOTOOLCHAIN": "go1.27.5+auto", "CGO_CFLAGS": include, "PKG_CONFIG_PATH": str(build.libraries)}
    commands = [["build", "-mod=mod", "-buildvcs=false", "-o", program]]
    if (build.name, name) == (TODAY, "probe"):
        # Only here are its files a package.
        commands += [["vet", "."], ["run", "honnef.co/go/tools/cmd/staticcheck@v0.8.2", "."]]
    for command in commands:
        subprocess.run(["go", *command], cwd=folder, env=os.environ | settings, check=True)
    return program
