# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the samples of the manual."""

import pathlib
import re
import shlex

from outside import output, python

DOCS = pathlib.Path(__file__).parents[3] / "docs"


def blocks(page, language):
    """Return a page's code blocks in one language."""
    return re.findall(rf"```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)


def check_transcript(transcript, folder, monkeypatch):
    """Run the Python commands of a console block against $HAWSER_URL, and compare their output."""
    commands = re.findall(r"(?m)^\$ (CRASH=1 )?python (.*)\n((?:[^$].*\n)*)", transcript)
    assert commands
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")  # a crash flushes nothing
    for crash, arguments, expected in commands:
        monkeypatch.setenv("CRASH", "1" if crash else "")
        process = python(*shlex.split(arguments), folder=folder)
        assert (output(process), process.returncode) == (expected, 1 if crash else 0), arguments
