# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The fork server of the tests that kill processes.

Python has only one per process, so all tests share its imports.
"""

from __future__ import annotations

import multiprocessing
import multiprocessing.forkserver
import os
import sys
from collections.abc import Callable
from multiprocessing.process import BaseProcess
from threading import Lock
from unittest import mock

FRAMEWORKS = ["researcher", "researcher_pydantic_ai", "researcher_langchain"]

_context, _starting = multiprocessing.get_context("forkserver"), Lock()
_context.set_forkserver_preload(["hawserdb.langgraph", "langgraph.graph", *FRAMEWORKS])


def new_process(target: Callable[..., object], *args: object) -> BaseProcess:
    """Return a process that has imported the frameworks. The caller starts it."""
    # Before Python 3.13.1, the server ignores sys.path, and skips the modules that it cannot find.
    with _starting, mock.patch.dict(os.environ, PYTHONPATH=os.pathsep.join(sys.path)):
        multiprocessing.forkserver.ensure_running()
    return _context.Process(target=target, args=args)
