"""Builds the library into the package, or packages an existing one, and tags the wheel for its platform alone.

If QUORATE_LIBRARY is set, which names the library that the package loads, none is built.
"""

from __future__ import annotations

import os
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist
from setuptools.dist import Distribution
from wheel.bdist_wheel import bdist_wheel

HERE = Path(__file__).resolve().parent


def crate() -> Path | None:
    """Return the folder of the crate: within an sdist, or two folders up in the repository."""
    places = (HERE / "crate", *HERE.parents[1:2])
    return next((place for place in places if (place / "Cargo.toml").exists()), None)


CRATE = crate()
# tools/wheel.sh packages a library that is already built, without the crate.
PACKED = CRATE is None and (HERE / "src/quorate/libquorate.so").exists()
BUILT = not PACKED and "QUORATE_LIBRARY" not in os.environ


class WithCrate(sdist):
    """An sdist that contains the crate, with the sources of the engine."""

    def make_release_tree(self, base_dir: str, files: Iterable[str]) -> None:
        super().make_release_tree(base_dir, files)
        with tempfile.TemporaryDirectory() as work:
            assert CRATE, "an sdist is made in the repository"
            subprocess.run(["sh", str(CRATE / "scripts/crate.sh"), work], check=True)
            (packed,) = Path(work).glob("*.crate")
            with tarfile.open(packed) as archive:
                archive.extractall(work)
            shutil.move(str(Path(work, packed.stem)), Path(base_dir, "crate"))


class WithLicenses(build_py):
    """Puts the licences and the source of the library's engine into the package, as the published wheels have them."""

    def run(self) -> None:
        super().run()
        if not BUILT or platform.system() != "Linux":
            return
        if not shutil.which("rustc"):
            # setuptools-rust says so next, and the user need not wait for the sources first.
            return
        assert CRATE
        folder = Path(HERE / "src" if self.editable_mode else self.build_lib, "quorate/engine/licenses")
        shutil.rmtree(folder, ignore_errors=True)
        if subprocess.run(["sh", str(CRATE / "engine/licenses.sh"), str(folder)]).returncode:
            raise SystemExit("quorate cannot build its engine, for the reason above.")


class Wheel(bdist_wheel):
    """A wheel for every Python version, because ctypes loads the library."""

    def get_tag(self) -> tuple[str, str, str]:
        return ("py3", "none", super().get_tag()[2])


class WithLibrary(Distribution):
    def has_ext_modules(self) -> bool:
        return PACKED or BUILT


def version() -> str:
    """Return the version of the crate, which reaches the declarations through the header."""
    declarations = (HERE / "src/quorate/_declarations.py").read_text("utf-8")
    return ".".join(re.findall(r"^VERSION_(?:MAJOR|MINOR|PATCH) = (\d+)$", declarations, re.MULTILINE))


def extensions() -> list[object]:
    if not BUILT:
        return []
    if CRATE is None:
        raise SystemExit(
            "the Rust sources of quorate are not here: install a wheel, an sdist, or from the whole repository, as in "
            'pip install "git+<address>#subdirectory=bindings/python"'
        )
    from setuptools_rust import Binding, RustExtension, Strip

    # Otherwise the name of the file would contain the version of Python.
    os.environ["SETUPTOOLS_EXT_SUFFIX"] = ".so"
    oldest = re.search(r'^rust-version = "(.*)"', (CRATE / "Cargo.toml").read_text("utf-8"), re.MULTILINE)
    library = RustExtension(
        "quorate.libquorate",
        path=str(CRATE / "Cargo.toml"),
        args=["--no-default-features"],
        features=["sqlite-store"],
        cargo_manifest_args=["--locked"],
        rust_version=f">={oldest[1]}" if oldest else None,
        binding=Binding.NoBinding,
        strip=Strip.Debug,
        debug=False,
    )
    return [library]


# The licences and cargo share the sources of the engine, and nothing is written to the user's cache.
with tempfile.TemporaryDirectory() as cache:
    os.environ.setdefault("QUORATE_ENGINE_CACHE", cache)
    setup(
        version=version(),
        cmdclass={"bdist_wheel": Wheel, "build_py": WithLicenses, "sdist": WithCrate},
        distclass=WithLibrary,
        rust_extensions=extensions(),
    )
