# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""LangGraph's own graph tests, with Hawser's saver and store.

The tests come from the source of the installed release.
"""

import os
import pathlib
import re
import subprocess
import sys

from upstream import source

SELECTED = 738
ALSO_FAIL_WITH_SQLITE = {
    "tests/test_large_cases.py::test_weather_subgraph",
    "tests/test_large_cases_async.py::test_weather_subgraph[asyncio]",
}
RETRIES = 3  # a few tests depend on sleeps of milliseconds, and can fail on a busy machine


def run(hawser, tests):
    """Run tests of LangGraph, and return the number that passed and the names of the others."""
    options = [
        "-q",
        "--tb=no",
        "--noconftest",
        "-o",
        "addopts=",
        "-p",
        "langgraph_suite",
        "-p",
        "no:cacheprovider",
    ]
    paths = os.pathsep.join(str(pathlib.Path(path).resolve()) for path in sys.path)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, *tests],
        cwd=source("langgraph"),
        env={**os.environ, "HAWSER_URL": hawser.url, "PYTHONPATH": paths},
        capture_output=True,
        text=True,
        check=False,
        timeout=3600,
    )
    assert done.returncode in (0, 1), done.stdout + done.stderr
    passed = re.search(r"(\d+) passed", done.stdout.splitlines()[-1])
    return int(passed[1]) if passed else 0, set(
        re.findall(r"^(?:FAILED|ERROR) (\S+)", done.stdout, re.MULTILINE)
    )


def test_passes_the_graph_tests_of_langgraph(hawser):
    files = sorted(source("langgraph").glob("tests/test_*.py"))
    passed, failed = run(
        hawser,
        [
            f"tests/{file.name}"
            for file in files
            if re.search("sync_(checkpointer|store)", file.read_text())
        ],
    )
    assert passed + len(failed) == SELECTED
    for _ in range(RETRIES):
        if failed := failed - ALSO_FAIL_WITH_SQLITE:
            _, failed = run(hawser, sorted(failed))
    assert not failed - ALSO_FAIL_WITH_SQLITE
