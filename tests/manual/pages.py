"""Checks the Markdown pages: links and tables, the table of contents, the README's length, and the errors that they name."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = ROOT / "docs/SUMMARY.md"
LINK = re.compile(r"\]\((?!\w+://)([^)#]*)(#[^)]*)?\)")
README_LINES = 150


def prose(page: Path) -> str:
    """Return a page without its blocks of code."""
    return re.sub(r"(?ms)^ *```.*?^ *```$", "", page.read_text("utf-8"))


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub and mdBook give the headings of a page."""
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    return {"#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def chapters() -> list[Path]:
    """Return the pages of the site."""
    return [(SUMMARY.parent / path).resolve() for path, _ in LINK.findall(prose(SUMMARY))]


def all_pages() -> Iterator[Path]:
    for folder, folders, files in os.walk(ROOT):
        folders[:] = [name for name in folders if name != "target" and not name.startswith(".")]
        yield from (Path(folder, name) for name in files if name.endswith(".md") and not Path(folder, name).is_symlink())


def faults_of(page: Path) -> Iterator[str]:
    text = prose(page)
    for path, anchor in LINK.findall(text):
        target = page.parent / path if path else page
        if not target.exists():
            yield f"{path} is not there"
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield f"{target.name} has no heading for {anchor}"
    for row in re.findall(r"(?m)^[^|\n].*\n(\|.*)", text):
        yield f"a table needs a blank line before it: {row}"


def unknown_errors() -> Iterator[str]:
    """Return the texts in the headings of the page of errors that no string of the source has."""
    sources = [*(ROOT / "src").rglob("*.rs"), *(ROOT / "bindings/python/src").rglob("*.py")]
    code = "\n".join(source.read_text("utf-8") for source in sources)
    # Without comments, and with the strings that continue on the next line in one piece.
    code = re.sub(r"\\\n\s*", "", re.sub(r"(?m)^\s*(//|# ).*", "", code))
    for heading in re.findall(r"(?m)^### (.*)", prose(ROOT / "docs/errors.md")):
        texts = [text.strip() for _, text in re.findall(r"(`+)(.+?)\1", heading)]
        yield from (text for text in texts or [heading] if text not in code)


def unlisted_kinds() -> set[str]:
    """Return the kinds of errors that only one of the source and the manual has."""
    declared = re.findall(r"(?m)^    (\w+) = \d+,$", (ROOT / "src/error/kind.rs").read_text("utf-8").partition("\n}")[0])
    return set(declared) ^ set(re.findall(r"(?m)^\| `(\w+)` \|", prose(ROOT / "docs/errors.md")))


def faults() -> Iterator[str]:
    for page in all_pages():
        yield from (f"{page.relative_to(ROOT)}: {fault}" for fault in faults_of(page))
    for page in set((ROOT / "docs").glob("*.md")) - {SUMMARY, *chapters()}:
        yield f"docs/SUMMARY.md lacks {page.name}"
    yield from (f"docs/errors.md: the source has no error {text!r}" for text in unknown_errors())
    yield from (f"docs/errors.md and ErrorKind differ in {kind}" for kind in unlisted_kinds())
    if len((ROOT / "README.md").read_text("utf-8").splitlines()) > README_LINES:
        yield f"README.md has more than {README_LINES} lines"


if __name__ == "__main__":
    sys.exit("\n".join(faults()) or 0)
