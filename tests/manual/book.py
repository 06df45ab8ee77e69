"""Builds the site, in target/book.

mdBook reads one folder, but pages link to files all over the repository. So the chapters are copied to their paths in a folder
of their own, with the files that they link to.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

from pages import LINK, ROOT, SUMMARY, chapters

SOURCE = ROOT / "target/book-source"


def place(path: Path) -> Path:
    """Return where a file of the repository goes, and make its folder."""
    copy = SOURCE / "pages" / path.relative_to(ROOT)
    copy.parent.mkdir(parents=True, exist_ok=True)
    return copy


def copy_chapter(page: Path, listed: list[Path]) -> None:
    def copy_target(link: re.Match[str]) -> str:
        target = (page.parent / link[1]).resolve()
        if not link[1] or target in listed:
            return link[0]
        if target.is_dir():
            names = sorted(entry.name for entry in target.iterdir())
            place(target / "index.txt").write_text("\n".join(names), "utf-8")
            return f"]({link[1]}/index.txt)"
        # A browser would download a source file. The byte-order mark tells it the encoding.
        if target.suffix != ".svg":
            place(target.with_name(target.name + ".txt")).write_text(target.read_text("utf-8"), "utf-8-sig")
            return f"]({link[1]}.txt)"
        shutil.copy(target, place(target))
        return link[0]

    place(page).write_text(LINK.sub(copy_target, page.read_text("utf-8")), "utf-8")


def main() -> None:
    shutil.rmtree(SOURCE, ignore_errors=True)
    listed = chapters()
    for page in listed:
        copy_chapter(page, listed)
    contents = LINK.sub(lambda link: f"]({(SUMMARY.parent / link[1]).resolve().relative_to(ROOT)})", SUMMARY.read_text("utf-8"))
    place(ROOT / "SUMMARY.md").write_text(contents, "utf-8")
    for name in ("book.toml", "book.css"):
        shutil.copy(ROOT / "docs" / name, SOURCE)
    subprocess.run(["mdbook", "build", SOURCE], check=True)
    print(f"open {ROOT / 'target/book/index.html'}")


if __name__ == "__main__":
    main()
