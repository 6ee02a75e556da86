# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The engine of durable runs stays pure. tests/model/engine explores its behaviour."""

import ast
import pathlib

from hawserdb import _engine

ALLOWED = {"__future__", "abc", "bisect", "collections", "dataclasses", "enum", "functools", "hashlib", "heapq", "itertools"}
ALLOWED |= {"collections.abc", "math", "typing", ".._base.errors"}


def test_the_engine_imports_no_threads_clocks_randomness_or_io():
    nodes = [node for file in pathlib.Path(_engine.__path__[0]).glob("*.py") for node in ast.walk(ast.parse(file.read_text()))]
    imported = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    imported |= {"." * node.level + (node.module or "") for node in nodes if isinstance(node, ast.ImportFrom) and node.level != 1}
    assert {"math"} < imported <= ALLOWED
