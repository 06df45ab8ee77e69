"""Each file of engine/src uses only those before it. Its README.md describes the order.

`python3 test_order.py FOLDER` prints the cycles of any version of that folder.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[2] / "engine/src"
# From the bottom up.
LINES = [
    # A client's state, and what needs neither pages nor memory.
    ("", "backtrace.c thread_sanitizer.c"),
    ("requests/", "text.c repeats.c request.c errors.c words.c stops.c turns.c gaps.c"),
    ("requests/", "write_lock.c outbox.c statements.c schema.c"),
    ("raft/", "resources.c messages.c elections.c promotions.c"),
    ("storage/", "checksum.c marks.c names.c throwaway.c"),
    ("watches/", "written.c waiters.c"),
    # Memory, files and pages.
    ("limits/", "headroom.c origins.c roles.c"),
    ("", "chores.c"),
    ("limits/", "account.c crowd.c sizes.inc"),
    ("readers/", "arena.c"),
    ("disk/", "runs.c paged.c places.c room.c fetches.c incoming.c segments.c"),
    ("readers/", "tables.c versions.inc state.c replica.c viewer.c"),
    ("storage/", "old_readers.inc ahead.inc life_cycle.inc publish.inc pins.c dumps.c"),
    ("storage/", "contexts.c databases.c log_size.c snapshot_file.c snapshot_memory.c"),
    ("disk/", "moves.inc snapshots.c backlogs.c"),
    ("limits/", "quota.c"),
    # What a statement uses.
    ("requests/", "memory.c writes.c native_rows.c rows.c loadable.c"),
    ("requests/", "nameless.c temporary.c spool.c results.c conflicts.c"),
    ("readers/", "reader.c"),
    ("watches/", "trees.c"),
    ("disk/", "old_pages.c"),
    # Entries, the lease, and the clients that need them.
    ("storage/", "entries.c spill.c frames.inc parts.c"),
    ("raft/", "commit_parts.c lease.c links.c peers.c replication.c"),
    ("storage/", "load.c"),
    ("pages/", "outcomes.c states.inc page_writes.c views.c"),
    ("requests/", "admission.c authorizer.c sessions.c answers.c parked.c native.c"),
    # Freeing memory, and what waits for that.
    ("disk/", "settling.c"),
    ("limits/", "relief.c silence.c descriptors.c intake.c"),
    ("storage/", "feed.c sender.c commits.c"),
    # The course of a request, and the events of the node.
    ("", "watch.c"),
    ("storage/", "copies.c"),
    ("requests/", "threads.c writers.c shared_commits.c pipeline.c jobs.c prepare.c refusals.c arrivals.c"),
    ("disk/", "disk.c"),
    ("raft/", "events.c"),
    ("", "node.c"),
    ("requests/", "closing.c"),
]
ORDER = [folder + name for folder, names in LINES for name in names.split()]
# No line is added here.
UPWARD = {
    # A segment has been read, so the requests that have waited for it arrive again.
    ("disk/segments.c", "quorate_resume_readers_of_log"),
    # A local reader has its own limits, but the same allocator and progress handler.
    ("requests/memory.c", "quorate_reader_may_take"),
    ("requests/statements.c", "quorate_reader_must_stop"),
    # These parts of dqlite's vfs.c share its databases and files.
    ("storage/old_readers.inc", "is_deleted"),
    ("storage/old_readers.inc", "quorate_end_writing"),
}
LARGEST_CYCLE = 20

COMMENT_OR_STRING = re.compile(r"""(?s)/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'""")
FUNCTION = re.compile(r"(?ms)^(\w[^;{}()=#]*?)(\w+)\([^;{]*\)\n\{.*?^\}")
VARIABLE = re.compile(r"(?m)^(?!static|typedef|extern)(?:_Alignas\(\w+\) )?\w[\w *]*[ *](\w+)(?:\[\w*\])*(?:;| =)")
MACRO = re.compile(r"(?m)^#define (\w+)((?:.*\\\n)*.*)")
# Not that of a field or of a struct.
NAME = re.compile(r"(?<![\w.])(?<!->)(?<!struct )\w+")

# For each file, the functions and variables of others that it uses, each with its file.
type Uses = dict[str, dict[str, str]]

def find_uses(folder: Path) -> Uses:
    """Macros and inline functions of headers count for what they use. Calls through dqlite, a pointer or the linker do not."""
    texts = {
        file.relative_to(folder).as_posix(): COMMENT_OR_STRING.sub("", file.read_text("utf-8"))
        for file in sorted(folder.rglob("*"))
        if file.suffix in (".c", ".inc", ".h")
    }
    headers = "\n".join(texts.pop(file) for file in list(texts) if file.endswith(".h"))
    bodies = dict(MACRO.findall(headers)) | {function[2]: function[0] for function in FUNCTION.finditer(headers)}
    homes: dict[str, str] = {}
    # The .inc files are compiled as one, and see each other's static functions.
    statics: dict[str, str] = {}
    for file, text in texts.items():
        homes |= dict.fromkeys(VARIABLE.findall(text), file)
        for start, name in FUNCTION.findall(text):
            if "static" not in start.split():
                homes[name] = file
            elif file.endswith(".inc"):
                statics[name] = file
    assert set(homes.values()) | set(statics.values()) == set(texts), "no definition was recognised in some file"
    uses = {}
    for file, text in texts.items():
        names = set(NAME.findall(text))
        while more := {name for used in names & bodies.keys() for name in NAME.findall(bodies[used])} - names:
            names |= more
        visible = homes | statics if file.endswith(".inc") else homes
        uses[file] = {name: visible[name] for name in names & visible.keys() if visible[name] != file}
    return uses

def find_cycles(uses: Uses) -> list[list[str]]:
    """Returns the strongly connected components with several files, the largest first."""
    reached = {file: {file, *used.values()} for file, used in uses.items()}
    for step, beyond in reached.items():
        for files in reached.values():
            if step in files:
                files |= beyond
    components = {frozenset(other for other in files if file in reached[other]) for file, files in reached.items()}
    return sorted((sorted(files) for files in components if len(files) > 1), key=len, reverse=True)

def test_each_file_has_its_place() -> None:
    assert sorted(ORDER) == sorted(find_uses(FOLDER))

def test_only_the_listed_uses_go_upward() -> None:
    upward = {
        (file, name)
        for file, used in find_uses(FOLDER).items()
        for name, home in used.items()
        if ORDER.index(home) > ORDER.index(file)
    }
    assert upward - UPWARD == set(), "move the function or the file, or let a later file do both steps"
    assert UPWARD - upward == set(), "delete these from UPWARD"

def test_the_upward_uses_close_no_large_cycle() -> None:
    assert [files for files in find_cycles(find_uses(FOLDER)) if len(files) > LARGEST_CYCLE] == []

def test_a_use_is_found_through_headers_and_between_parts(tmp_path: Path) -> None:
    for name, text in {
        "all.h": "#define TWICE() \\\n\t(once() + once())\nstatic inline int once(void)\n{\n\treturn count;\n}\n",
        "macro.c": "int twice(void)\n{\n\treturn TWICE();\n}\n",
        "count.c": "int count;\nint again(void)\n{\n\treturn twice();\n}\n",
        "none.c": 'int none(struct count *it)\n{\n\t/* again() */\n\treturn it->count + part("twice");\n}\n',
        "one.inc": "static int part(void)\n{\n\treturn 1;\n}\n",
        "two.inc": "int whole(void)\n{\n\treturn part();\n}\n",
    }.items():
        (tmp_path / name).write_text(text)
    uses = find_uses(tmp_path)
    assert {file: used for file, used in uses.items() if used} == {
        "macro.c": {"count": "count.c"},
        "count.c": {"twice": "macro.c"},
        "two.inc": {"part": "one.inc"},
    }
    assert find_cycles(uses) == [["count.c", "macro.c"]]

if __name__ == "__main__":
    for cycle in find_cycles(find_uses(Path(sys.argv[1]))):
        print(len(cycle), *cycle)
