# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import os
import pathlib
import re
import stat
import subprocess
import sys
import zipfile

import pytest

from hawserdb import __version__, testing

PACKAGE = pathlib.Path(__file__).parents[1]
CHECKOUT = PACKAGE.parents[1]
PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")


def run(*command: object, **environment: str) -> str:
    """Run a command that has to succeed, away from the checkout."""
    clean = {k: v for k, v in os.environ.items() if not k.startswith(("PYTHON", "HAWSER"))} | environment
    done = subprocess.run([str(c) for c in command], capture_output=True, text=True, cwd="/", env=clean, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def python(tmp_path: pathlib.Path) -> pathlib.Path:
    """The Python of an empty environment."""
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv")
    return tmp_path / "venv/bin/python"


def test_installs_from_git(hawser: testing.Server, python: pathlib.Path) -> None:
    run(*PIP, "--python", python, "install", f"git+file://{CHECKOUT}#subdirectory=sdk/python")
    program = """
import hawserdb, pathlib
assert pathlib.Path(hawserdb.__file__).with_name("py.typed").exists()
print(hawserdb.__file__, hawserdb.Hawser().agent("installed").save({"step": 1}).number)
"""
    output = run(python, "-c", program, HAWSER_URL=hawser.url)
    assert output.startswith(str(python.parents[1]))
    assert output.endswith(" 1\n")
    alone = subprocess.run([python, "-m", "hawserdb.dev"], env={"PATH": "/nowhere"}, capture_output=True, text=True, check=False)
    assert alone.returncode == 1
    assert alone.stderr.startswith("the hawser program is not installed; run `pip install")


def test_wheels_are_the_whole_set_up(python: pathlib.Path, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Install the wheels into an empty environment, start a node, and run the first example of the guide."""
    run("make", "-C", CHECKOUT, "wheel", f"PYTHON={sys.executable}", f"DIST={tmp_path}")
    wheels = sorted(tmp_path.glob("*.whl"))
    assert [wheel.name.split("-")[:2] for wheel in wheels] == [["hawserdb", __version__], ["hawserdb_server", __version__]]
    for wheel in wheels:  # other users can read the file and everything in it
        assert stat.S_IMODE(wheel.stat().st_mode) == 0o644
        with zipfile.ZipFile(wheel) as archive:
            assert all(entry.external_attr >> 16 & stat.S_IROTH for entry in archive.infolist())
    run(*PIP, "--python", python, "install", "--no-index", "--find-links", tmp_path, "hawserdb[server]")
    assert run(python.with_name("hawser"), "version").startswith(f"hawser {__version__} ")
    start = tmp_path / "start"  # the script receives the program's own arguments
    start.write_text(f'#!/bin/sh\nunset HAWSER_BINARY PYTHONPATH\nPATH=/nowhere\nshift\nexec {python} -m hawserdb.dev "$@"\n')
    start.chmod(0o755)
    monkeypatch.setenv("HAWSER_BINARY", str(start))
    [example, *_] = re.findall(r"```python\n(.*?)```", (CHECKOUT / "docs/python.md").read_text(), re.DOTALL)
    with testing.server() as hawser:
        assert "facts about anchors" in run(python, "-c", example, HAWSER_URL=hawser.url)
