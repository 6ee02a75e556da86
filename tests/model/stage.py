# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The stage on which one plan is played: its folder, node, world and processes."""

from __future__ import annotations

import collections
import contextlib
import functools
import os
import pathlib
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import aged

import hawserdb
from model.invariants import Violation
from model.process import Process
from model.world import Handler, World

if TYPE_CHECKING:
    from model.node import Node

TIMEOUT = 8  # seconds on an idle machine, after which a wait has failed
UNEXPECTED_FACTOR = 6  # a wait lasts this many times longer in a plan that should pass
MAX_SLOWDOWN = 8  # a wait lasts at most this many times longer on a busy machine
POLL = 0.03  # seconds
RESTORE_HOLD = 24 * 3600  # seconds, after which the restore that ages a node delays no limited run

CPUS = len(os.sched_getaffinity(0))

_ROOT = pathlib.Path(__file__).resolve().parents[2]
# The folders of this package, and of the helpers that it shares with the Python package's tests.
TEST_FOLDERS = (str(_ROOT / "tests"), str(_ROOT / "sdk/python/tests"))
_SOURCE_FOLDER = str(pathlib.Path(hawserdb.__file__).resolve().parents[1])
_IMPORT_PATH = os.pathsep.join([_SOURCE_FOLDER, *TEST_FOLDERS])


class Stage:
    """The resources of one plan.

    ``should_fail`` shortens its timeouts, for the shrinker and for mutants. ``is_aged`` makes its
    cluster begin aged.
    """

    def __init__(
        self, folder: pathlib.Path, *, should_fail: bool = False, is_aged: bool = False
    ) -> None:
        self.folder = folder
        self.is_aged = is_aged
        self.first_version = aged.VERSION_FLOOR + 1 if is_aged else 1
        self._timeout = TIMEOUT if should_fail else UNEXPECTED_FACTOR * TIMEOUT
        self.trace: list[str] = []
        self.counts = collections.Counter[str]()
        self.processes: list[Process] = []
        self._resources = contextlib.ExitStack()
        # A process ends with the thread that started it.
        self._starter = self._resources.enter_context(ThreadPoolExecutor(1))
        self._world = World()
        self.port = self._world.server_address[1]
        """The world's port, which programs read from $WORLD."""
        self.lock = self._world.lock
        """Guards the state that a handler shares with the plan.

        Never call the node while you hold it.
        """
        self.hold = self._world.hold

    @functools.cached_property
    def node(self) -> Node:
        """The node with a test clock, which starts at its first use."""
        from model.node import Node

        node = Node(self.folder, is_aged=self.is_aged)
        self._resources.callback(node.close)
        if self.is_aged:
            node.advance(RESTORE_HOLD)
        return node

    @functools.cached_property
    def hawser(self) -> hawserdb.Hawser:
        """A client of the node."""
        return self._resources.enter_context(hawserdb.Hawser(self.node.url, timeout=120))

    def listen(self, handler: Handler) -> None:
        """Set the world's handler.

        It runs under ``lock``, may raise a violation, and may wait with ``hold``.
        """
        self._world.handler = handler

    def start(
        self,
        name: str,
        command: Sequence[object],
        cwd: str = ".",
        env: Mapping[str, str] | None = None,
    ) -> Process:
        """Start a process in a folder of the plan's sources.

        It gets the node's URL, unless ``env`` has another one.
        """
        variables = {**os.environ, "PYTHONPATH": _IMPORT_PATH, "WORLD": str(self.port)}
        if "HAWSER_URL" not in (env or {}):
            variables["HAWSER_URL"] = self.node.url
        arguments = (
            command,
            self.folder / cwd,
            variables | dict(env or {}),
            self.folder / f"{name}.log",
        )
        self.processes.append(process := self._starter.submit(Process, *arguments).result())
        return process

    def python(
        self, name: str, *arguments: object, cwd: str = ".", env: Mapping[str, str] | None = None
    ) -> Process:
        """Start Python with arguments."""
        return self.start(name, [sys.executable, "-X", "faulthandler", *arguments], cwd, env)

    def until(self, pending: Callable[[], Violation | None], extra: float = 0) -> None:
        """Wait until ``pending`` returns None.

        After the timeout and ``extra`` seconds, raise the violation that it returns. ``pending``
        runs without the lock, so it may call the node. Time counts more slowly on a busy machine.
        """
        waited, polls = 0.0, 0
        while True:
            began = time.monotonic()
            violation = pending()
            self.check()
            if violation is None:
                return
            if waited > self._timeout + extra:
                raise violation
            polls += 1
            with self.lock:
                self.lock.wait(min(POLL * (1 + polls / 10), 10 * POLL))
            waited += (time.monotonic() - began) / _slowdown()

    def check(self) -> None:
        """Raise the handler's exception, if it has raised one."""
        if error := self._world.error:
            raise error

    def note(self, text: str) -> None:
        """Add a line to the trace that a failure shows."""
        self.trace.append(text)

    def count(self, name: str, number: int = 1) -> None:
        """Count a situation that the plan has reached."""
        with self.lock:
            self.counts[name] += number

    def close(self) -> None:
        for process in self.processes:
            process.kill()
        self._world.close()
        self._resources.close()


def _slowdown() -> float:
    """Return the number of runnable threads per CPU, and at least 1."""
    runnable = int(pathlib.Path("/proc/loadavg").read_text().split()[3].split("/")[0])
    return min(max(runnable / CPUS, 1), MAX_SLOWDOWN)
