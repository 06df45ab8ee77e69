"""Builds the library and the engine into the package, or packages an existing one, and tags the wheel for its platform
alone.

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
if os.environ.get("QUORATE_ENGINE", "") not in ("", "system"):
    raise SystemExit(f"QUORATE_ENGINE is {os.environ['QUORATE_ENGINE']!r}; the only value is `system`")
ENGINE_IS_WANTED = not os.environ.get("QUORATE_ENGINE")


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


class WithEngine(build_py):
    """Builds the engine into the package, beside the library and with its licences, as the published wheels have it."""

    def run(self) -> None:
        super().run()
        if not BUILT or platform.libc_ver()[0] != "glibc" or not ENGINE_IS_WANTED:
            return
        if not shutil.which("rustc"):
            # setuptools-rust says so next, and the user need not wait for the engine first.
            return
        assert CRATE
        engine = Path(HERE / "src" if self.editable_mode else self.build_lib, "quorate/engine")
        # Otherwise the build would write to the user's cache.
        with tempfile.TemporaryDirectory() as cache:
            defaults = {"QUORATE_ENGINE_CACHE": cache, "ENGINE_CC": os.environ.get("CC", "cc")}
            built = subprocess.run(["sh", str(CRATE / "engine/build.sh"), str(engine)], env={**defaults, **os.environ})
        if built.returncode:
            raise SystemExit(
                "quorate cannot build its engine, for the reason above. A program that is only a client, or that uses an "
                "installed engine, does without one: set QUORATE_ENGINE=system."
            )
        (engine / "libdqlite.so.0.debug").unlink(missing_ok=True)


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
    # WithEngine builds it, so the crate need not.
    os.environ["QUORATE_ENGINE"] = "system"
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


setup(
    version=version(),
    cmdclass={"bdist_wheel": Wheel, "build_py": WithEngine, "sdist": WithCrate},
    distclass=WithLibrary,
    rust_extensions=extensions(),
)
