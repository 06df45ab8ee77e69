"""Runs paged.c, the properties of the writer and the reader of snapshots on disk, under the sanitizers."""

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = """
here=$1/engine
. "$here/common.sh"
lay_out "$(sh "$here/sources.sh")" tree
cd tree
flags=$(sh "$here/compile.sh" commands | sed -n 's|^cc \\(.*\\) -c quorate/node.c$|\\1|p')
cc $flags -O1 -fsanitize=address,undefined -fno-sanitize-recover -o ../paged "$1/tests/engine/paged.c" quorate/disk/paged.c \\
    quorate/disk/runs.c lz4/lib/lz4.c lz4/lib/lz4hc.c lz4/lib/lz4frame.c lz4/lib/xxhash.c
"""


def test_generated_snapshots_are_read_right_or_refused(tmp_path):
    subprocess.run(["sh", "-euc", BUILD, "sh", ROOT], cwd=tmp_path, env={**os.environ, "ENGINE_CC": "cc"}, check=True)
    (tmp_path / "node").mkdir()
    subprocess.run([tmp_path / "paged", tmp_path / "node", os.environ.get("SEED", "1"), "100"], check=True)
    assert [file.name for file in (tmp_path / "node").iterdir()] == ["snapshot"]
