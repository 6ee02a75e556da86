# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import doctest
import importlib
import pathlib
import re
import subprocess
import sys
from typing import Any

import pytest

import hawserdb
from hawserdb import testing

DOCS = pathlib.Path(__file__).parents[3] / "docs"
GUIDE = DOCS / "python.md"


def test_the_test_in_the_guide_passes() -> None:
    """test_first_pages.py runs all samples, but does not call the test that this one defines."""
    [sample] = [block for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL) if "def test_" in block]
    names: dict[str, Any] = {}
    eval(compile(sample, GUIDE.name, "exec"), names)
    names["test_my_agent"]()


def test_the_reference_is_up_to_date() -> None:
    script = pathlib.Path(__file__).parents[1] / "reference.py"
    page = subprocess.run([sys.executable, script], capture_output=True, text=True, check=True).stdout
    assert page == (DOCS.parent / "sdk/python/REFERENCE.md").read_text(), "run `make reference`"


def test_the_examples_of_the_reference_run(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the example of each docstring in a namespace of its own, and compare what it prints."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    runner = doctest.DocTestRunner()
    examples = []
    durable = ("durable", "durable.workflow", "durable.decorator")
    for name in ("client", "agent", "run", "message", "several", "calls", "aio", "testing", *durable):
        examples += [found for found in doctest.DocTestFinder().find(importlib.import_module(f"hawserdb.{name}")) if found.examples]
    assert len(examples) > 12
    for example in examples:
        monkeypatch.setenv("HAWSER_NAMESPACE", example.name.replace("_", "-").lower())
        with hawserdb.Hawser() as client:
            names = {name: getattr(hawserdb, name) for name in hawserdb.__all__}
            example.globs = {**names, "asyncio": asyncio, "hawser": client, "agent": client.agent("writer")}
            runner.run(example)
    assert runner.summarize().failed == 0
