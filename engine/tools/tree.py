"""The engine's sources as a git repository: the tag `upstream` has the pinned sources, and each later commit is one change."""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from changes import Change, Edit, Refusal, apply, bare, bytes_of, lines_of, table_of
from origins import Origins

ENGINE = Path(__file__).resolve().parents[1]
CHANGES = ENGINE / "changes"
IGNORED = ["/quorate", "/package", "/compile_commands.json", "/.cache", "*.o"]
# No setting of the user's may change a diff or a file, and the same changes give the same commits.
GIT = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
GIT |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1", "XDG_CONFIG_HOME": os.devnull}
for role in ("AUTHOR", "COMMITTER"):
    GIT |= {f"GIT_{role}_NAME": "quorate", f"GIT_{role}_EMAIL": "engine@localhost", f"GIT_{role}_DATE": "@0 +0000"}


def script(name: str, *arguments: str | Path, folder: Path | None = None) -> str:
    return subprocess.check_output(["sh", ENGINE / name, *arguments], cwd=folder, text=True).strip()


def stored_files() -> list[Path]:
    return sorted(CHANGES.glob("*.change"))


def stored_state() -> str:
    return hashlib.sha256(b"".join(file.name.encode() + file.read_bytes() for file in stored_files())).hexdigest()


class Tree:
    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.sources = Path(script("sources.sh"))
        # What engine/changes had when the tag `saved` was set.
        self.state = self.folder / ".git/engine-state"

    def git(self, *arguments: str, stdin: bytes = b"", **variables: str) -> list[str]:
        return lines_of(subprocess.check_output(["git", *arguments], cwd=self.folder, env=GIT | variables, input=stdin))

    def id_of(self, revision: str) -> str:
        return self.git("rev-parse", "--verify", revision)[0]

    def pinned(self, file: str) -> list[str]:
        return lines_of((self.sources / file).read_bytes())

    def store_sources(self) -> str:
        """Return the id of a git tree with the pinned sources."""
        with tempfile.TemporaryDirectory() as scratch:
            self.git(f"--work-tree={self.sources}", "add", "--all", GIT_INDEX_FILE=f"{scratch}/index")
            return self.git("write-tree", GIT_INDEX_FILE=f"{scratch}/index")[0]

    def commit_sources(self, *parents: str) -> None:
        pins = re.findall(r"^(\w+ \S+) \S+ \w{64}$", (ENGINE / "versions").read_text("utf-8"), re.M)
        [commit] = self.git("commit-tree", self.store_sources(), *parents, "-m", ", ".join(pins))
        self.git("tag", "--force", "upstream", commit)

    def require_committed(self) -> None:
        if not self.state.exists():
            raise Refusal(f"`make engine-tree` has not made {self.folder}: name another folder with TREE=")
        if any((self.folder / ".git").glob("rebase-*")):
            raise Refusal(f"a rebase is in progress in {self.folder}: finish it with `git rebase --continue`")
        if status := self.git("status", "--porcelain"):
            raise Refusal("\n".join([f"{self.folder} has work that is not committed: commit or remove it", *status]))

    def note_saved(self) -> None:
        self.git("tag", "--force", "saved")
        self.state.write_text(stored_state())
        commands = [line.split() for line in script("compile.sh", "commands", folder=self.folder).splitlines()]
        database = [{"directory": str(self.folder), "file": words[-1], "arguments": words} for words in commands]
        (self.folder / "compile_commands.json").write_text(json.dumps(database, indent=1))

    def open(self) -> None:
        """Make the repository, or bring it up to date with engine/changes."""
        # The build's own reader refuses a file that is malformed, or is for other sources.
        with tempfile.TemporaryDirectory() as scratch:
            script("apply.sh", shutil.copytree(self.sources, f"{scratch}/sources"))
        if self.folder.exists() and any(self.folder.iterdir()):
            self.require_committed()
            if {self.id_of("HEAD"), self.id_of("engine")} != {self.id_of("saved")}:
                raise Refusal(
                    f"{self.folder} has commits that are not saved: run `make engine-save`, "
                    "or discard them with `git checkout -B engine saved` there"
                )
        else:
            self.folder.mkdir(parents=True, exist_ok=True)
            self.git("init", "--quiet", "--initial-branch=engine")
            self.git("config", "core.autocrlf", "false")
            (self.folder / ".git/info/exclude").write_bytes(bytes_of(IGNORED))
            (self.folder / "quorate").symlink_to(ENGINE / "src")
        self.commit_sources()
        self.git("checkout", "--quiet", "-B", "engine", "upstream")
        edits: list[Edit] = []
        for change in map(Change.from_file, stored_files()):
            edits += change.edits
            for file in {edit.file for edit in change.edits}:
                (self.folder / file).write_bytes(
                    bytes_of(apply(self.pinned(file), [edit for edit in edits if edit.file == file]))
                )
            self.git("commit", "--quiet", "--all", "--cleanup=verbatim", "--file=-", stdin=change.as_message())
        self.note_saved()
        print(f"{self.folder} has {len(stored_files())} commits after the tag upstream")

    def read_changes(self) -> list[Change]:
        changes: dict[str, Change] = {}
        files: dict[str, Origins] = {}
        if self.git("rev-list", "--merges", "upstream..HEAD") or self.git("rev-list", "HEAD..upstream"):
            raise Refusal("the commits are not one series after the tag upstream: run `git rebase upstream`")
        for commit in self.git("rev-list", "--reverse", "upstream..HEAD"):
            message = "\n".join(self.git("show", "--no-patch", "--format=%B", commit))
            change = Change.from_message(re.sub(r"^(fixup! )+", "", message))
            if message.startswith("fixup! ") != (change.name in changes):
                raise Refusal(f"{change.name} needs one commit of its own, and any further one as `git commit --fixup`")
            changes.setdefault(change.name, change).reasons |= change.reasons
            for line in self.git("diff-tree", "-r", "--no-commit-id", "--name-status", commit):
                status, file = line.split("\t")
                if status != "M":
                    raise Refusal(
                        f"{change.name} adds or removes {file}: a change only edits, and a new file belongs in engine/src"
                    )
                if file not in files:
                    files[file] = Origins(file, self.pinned(file))
                files[file].follow(change.name, self.git("diff-tree", "--patch", "--text", "--unified=0", commit, "--", file))
        for file in sorted(files):
            pinned = "\n".join(bare(self.pinned(file)))
            for name, edit in files[file].edits(lines_of((self.folder / file).read_bytes())):
                edit.require_own_lines(name, pinned)
                changes[name].edits.append(edit)
        return [changes[name] for name in sorted(changes) if changes[name].edits]

    def save(self) -> None:
        """Write engine/changes from the commits. After a refusal, nothing is written."""
        self.require_committed()
        if self.git("branch", "--show-current") != ["engine"]:
            raise Refusal(f"{self.folder} is not on the branch engine: run `git checkout engine` there")
        if self.state.read_text() != stored_state():
            raise Refusal(
                f"engine/changes has changed since {self.folder} was made: "
                "run `git branch mine && git checkout -B engine saved` there, "
                "then `make engine-tree`, and cherry-pick your work from that branch"
            )
        if self.id_of("upstream^{tree}") != self.store_sources():
            raise Refusal("engine/versions pins other sources than the tag upstream has: run `make engine-rebase`")
        changes = self.read_changes()
        if missing := [f"  {change.name}: {line} ..." for change in changes for line in change.missing_lines()]:
            raise Refusal(
                "\n".join(["add these lines to the messages of these commits; `Deletes:` may also be in a fixup:", *missing])
            )
        contents = {CHANGES / f"{change.name}.change": change.as_file(self.sources) for change in changes}
        for file in set(stored_files()) - set(contents):
            file.unlink()
            print(f"removed {file.name}")
        for file, content in (contents | {CHANGES / "README.md": table_of(changes)}).items():
            if not file.exists() or file.read_bytes() != content:
                file.write_bytes(content)
                print(f"wrote {file.name}")
        self.note_saved()

    def rebase(self) -> None:
        """Move the commits onto the sources that engine/versions pins now."""
        self.require_committed()
        if self.id_of("upstream^{tree}") != self.store_sources():
            self.commit_sources("-p", "upstream")
        if subprocess.run(["git", "rebase", "--quiet", "upstream"], cwd=self.folder, env=GIT).returncode:
            raise Refusal(f"resolve the conflict in {self.folder}, finish the rebase, and run `make engine-save`")
        print("the changes apply to the pinned sources; `make engine-save` stores them")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["open", "save", "rebase"])
    parser.add_argument("folder", type=Path)
    options = parser.parse_args()
    try:
        getattr(Tree(options.folder), options.action)()
    except (Refusal, OSError) as error:
        sys.exit(f"the engine: {error}")
    except subprocess.CalledProcessError as error:
        # It has said why.
        sys.exit(error.returncode)


if __name__ == "__main__":
    main()
