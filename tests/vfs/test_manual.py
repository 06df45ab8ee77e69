"""Each program of docs/vfs.md, as a reader would save and run it."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import quorate
from places import value

ROOT = Path(__file__).resolve().parents[2]
DEBUG, LIBRARY = ROOT / "target/debug", ROOT / "target/debug-library"
ENVIRONMENT = {"LD_LIBRARY_PATH": str(LIBRARY), "PKG_CONFIG_PATH": str(LIBRARY), "CGO_CFLAGS": f"-I{ROOT}/include"}
# Cargo keeps the metadata of a crate beside its library.
CRATES = f"""--extern quorate={DEBUG}/libquorate.rlib $(printf -- '-Ldependency=%s ' {DEBUG}/build/*/*/out) \
    $(ls -t {DEBUG}/build/rusqlite/*/out/*.rlib | sed -n '1s/\\(.*\\)rlib/--extern rusqlite=& --extern rusqlite=\\1rmeta/p')"""
JDBC = "org.xerial:sqlite-jdbc:3.55.0.0"
COMMANDS = {
    "sql": "sqlite3 -bail <main.sql",
    "python": f"{sys.executable} main.python",
    "c": f"cc -Wall -Wextra -Werror -I{ROOT}/include main.c -L{LIBRARY} -lquorate -lsqlite3 && ./a.out",
    "rust": f"rustc --edition=2024 -Dwarnings {CRATES} main.rust && ./main",
    # That module has go-sqlite3, and the tag links the system's SQLite.
    "go": f'(cd {ROOT}/bindings/go/compat && go build -tags libsqlite3 -o "$OLDPWD/main" "$OLDPWD/main.go") && ./main',
    "ruby": "ruby main.ruby",
    "js": "npm install --silent --no-audit --no-fund better-sqlite3@13.3.0 && node main.js",
    "java": f"mvn -q dependency:copy -Dartifact={JDBC} -DoutputDirectory=. >&2 && java -cp '*' main.java",
}
BLOCKS = dict(re.findall(r"(?ms)^```(\w+)\n(.*?)^```$", (ROOT / "docs/vfs.md").read_text("utf-8")))


def check(language, folder):
    (folder / f"main.{language}").write_text(BLOCKS[language], "utf-8")
    printed = subprocess.check_output(
        COMMANDS[language], shell=True, cwd=folder, env=os.environ | ENVIRONMENT, text=True, timeout=600
    )
    assert printed == "apple\n"
    with quorate.connect(f"dqlite://{folder}/shop.db/main?node_linger=0") as driver:
        assert value(driver, "SELECT name FROM fruit") == "apple"


def test_each_block_has_a_command():
    assert set(BLOCKS) == set(COMMANDS)


@pytest.mark.parametrize("language", ["sql", "python", "c", "rust", "go"])
def test_the_languages_of_the_project(language, tmp_path):
    check(language, tmp_path)


@pytest.mark.parametrize("language", ["ruby", "js", "java"])
def test_other_languages(language, tmp_path):
    check(language, tmp_path)
