# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The integration tests in the source distribution of langgraph-sdk.

They have deadlines of 5 s, so they run alone.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from xml.etree import ElementTree

import upstream
from server_processes import Deployment

# Not in requirements.txt, because pytest would load it for the other suites too.
PLUGIN = "pytest-asyncio==1.5.0"


def test_the_suite_of_the_sdk(hawser, tmp_path):
    source = shutil.copytree(upstream.source("langgraph-sdk"), tmp_path / "source")
    subprocess.run(
        [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--target", source, PLUGIN],
        check=True,
    )
    with Deployment(tmp_path, hawser) as deployment:
        server = deployment.start("--config", source / "integration/langgraph.json", "--ttl", "30")
        # Some tests ignore the variable for the URL.
        for file in source.glob("tests/integration/*.py"):
            file.write_text(file.read_text().replace("http://localhost:2024", server.url))
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-m",
            "integration",
            "tests/integration",
            "--tb=short",
            "--junitxml=results.xml",
        ]
        subprocess.run(command, cwd=source, timeout=900, check=False)
    cases = ElementTree.parse(source / "results.xml").findall(".//testcase")
    others = {
        case.get("name")
        for case in cases
        if any(child.tag in ("failure", "error", "skipped") for child in case)
    }
    assert others == {"test_websocket_async", "test_websocket_sync"}
    assert len(cases) - len(others) == 53
