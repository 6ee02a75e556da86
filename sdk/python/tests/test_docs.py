# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import ast
import asyncio
import doctest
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
    [sample] = [
        block
        for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
        if "def test_my_agent" in block
    ]
    names: dict[str, Any] = {}
    eval(compile(sample, GUIDE.name, "exec"), names)
    names["test_my_agent"]()


def test_the_reference_is_up_to_date() -> None:
    script = pathlib.Path(__file__).parents[1] / "reference.py"
    page = subprocess.run(
        [sys.executable, script], capture_output=True, text=True, check=True
    ).stdout
    assert page == (DOCS.parent / "sdk/python/REFERENCE.md").read_text(), "run `make reference`"


def examples_of_docstrings():
    """doctest's own search skips a class whose __module__ names another module."""
    package = pathlib.Path(hawserdb.__path__[0])
    for file in sorted(
        [
            *package.glob("_*/*.py"),
            *package.glob("durable/**/*.py"),
            package / "testing/__init__.py",
        ]
    ):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
                line = getattr(node, "lineno", 0)
                name = f"doc-{file.parent.name}-{file.stem}-{line}"
                found = doctest.DocTestParser().get_doctest(
                    ast.get_docstring(node) or "", {}, name, str(file), line
                )
                if found.examples:
                    yield found


def test_the_examples_of_the_reference_run(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Run the example of each docstring in a namespace of its own, and compare what it prints."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    runner = doctest.DocTestRunner()
    examples = list(examples_of_docstrings())
    assert len(examples) > 12
    for example in examples:
        monkeypatch.setenv("HAWSER_NAMESPACE", example.name.replace("_", "-").lower())
        with hawserdb.Hawser() as client:
            names = {name: getattr(hawserdb, name) for name in hawserdb.__all__}
            example.globs = {
                **names,
                "asyncio": asyncio,
                "hawser": client,
                "agent": client.agent("writer"),
            }
            runner.run(example)
    assert runner.summarize().failed == 0
