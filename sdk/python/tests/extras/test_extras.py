# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A new installation of each extra works."""

from __future__ import annotations

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import venv

import pytest

PACKAGE = pathlib.Path(__file__).parents[2]
PROGRAMS = pathlib.Path(__file__).with_name("extra_programs.py")
TABLE = (PACKAGE / "pyproject.toml").read_text().split("optional-dependencies]")[1].split("\n[")[0]
# The extra "server" allows only our own release, and test_install.py installs that.
EXTRAS = sorted(set(re.findall(r"(?m)^([\w-]+) = ", TABLE)) - {"server"})
TESTED = re.compile(r'Release\(\s*"[^"]+",\s*"([^"]+)",\s*"(\d+)\.(\d+)')


def test_each_extra_has_a_program() -> None:
    programs = re.findall(r"(?m)^def with_(\w+)", PROGRAMS.read_text())
    assert sorted(name.replace("_", "-") for name in programs) == EXTRAS


def test_a_library_with_private_parts_ends_at_its_tested_minor_release() -> None:
    sources = "".join(path.read_text() for path in (PACKAGE / "src").rglob("compat.py"))
    requirements = [
        (requirement, f",<{major}.{int(minor) + 1}")
        for name, major, minor in TESTED.findall(sources)
        for requirement in re.findall(rf'"({name}(?![\w-])[^"]*)"', TABLE)
    ]
    assert requirements
    assert [(found, end) for found, end in requirements if not found.endswith(end)] == []


@pytest.mark.full
@pytest.mark.usefixtures("db")
@pytest.mark.parametrize("extra", EXTRAS)
def test_an_extra_works_with_the_newest_releases_that_it_allows(extra: str) -> None:
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    with tempfile.TemporaryDirectory() as folder:
        venv.create(f"{folder}/venv", symlinks=True)
        python = f"{folder}/venv/bin/python"
        install = [sys.executable, "-m", "pip", "--python", python, "install", "--no-compile"]
        install += ["--no-binary", "claude-agent-sdk"]  # its wheels contain a program of 300 MB
        subprocess.run([*install, f"{PACKAGE}[{extra}]"], env=env, check=True, timeout=900)
        program = subprocess.run(
            [python, PROGRAMS, extra],
            cwd=folder,
            env={**env, "PYTHONPATH": str(PACKAGE / "tests")},
            capture_output=True,
            text=True,
            timeout=240,
        )
    assert program.returncode == 0, program.stderr
    assert "was tested with" not in program.stderr
