# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stops a worker's process at SIGTERM or SIGINT, and restarts it when its event loop is deadlocked."""

from __future__ import annotations

import json
import logging
import os
import signal
import subprocess
import sys
import threading
from typing import NoReturn

from ..._leases.renewer import renewer
from ..._tasks.calls import in_thread
from .._asyncio import blocks
from .._journal.claim import log
from .._worker.worker import Worker

SIGNALS = (signal.SIGINT, signal.SIGTERM)
SIGNAL_DELAY = 0.2  # seconds by which a signal to all processes of a service may reach a step's child before the worker
POLL_INTERVAL = 0.05  # seconds; Python runs a handler only on the main thread, which a signal to another thread does not wake
ISOLATED = "_HAWSER_LOOP_PER_RUN"  # the variable that passes the names of workflows to the restarted worker, as JSON


class Restarter:
    """Starts this process again. Create it before the application can change the directory or the environment."""

    def __init__(self) -> None:
        self.isolated: list[str] = json.loads(os.environ.pop(ISOLATED, "[]"))
        """The workflows that have deadlocked the shared loop of an earlier start. Each of their runs needs its own loop."""
        self._directory, self._environment = os.getcwd(), dict(os.environ)  # noqa: PTH109

    def restart(self, workflow: str) -> NoReturn:
        """Replace this process, and isolate one more workflow. Only a new process has the deadlock's locks free again."""
        command = [sys.executable, *sys.orig_argv[1:]]
        environment = self._environment | {ISOLATED: json.dumps([*self.isolated, workflow])}
        renewer.close()
        sys.stdout.flush()
        logging.shutdown()
        os.chdir(self._directory)
        if sys.platform == "win32":  # there, exec would look like an exit to the supervisor
            os._exit(subprocess.call(command, env=environment))  # noqa: S603
        os.execve(sys.executable, command, environment)  # noqa: S606


def run_until_signal(worker: Worker, greeting: str, restarter: Restarter) -> None:
    """Run a worker until a signal has stopped it. A second signal ends the process at once. Call it on the main thread."""
    received: list[int] = []
    deadlocked: list[str] = []

    def on_deadlock(workflow: str) -> None:
        log.error(
            "workflow %r has blocked the event loop for %.0f s; releasing all runs and restarting with a loop per run "
            "for that workflow. Set loop_per_run=True for it, or remove the blocking call",
            *(workflow, blocks.DEADLOCK),
        )
        deadlocked.append(workflow)
        worker.stop()

    def on_signal(number: int, _: object) -> None:
        for each in SIGNALS:
            signal.signal(each, signal.SIG_DFL)
        worker.stop()  # at once, so that no further step begins; the main thread holds none of the worker's locks
        received.append(number)

    _restore_in_children({number: signal.signal(number, on_signal) for number in SIGNALS})
    blocks.deadlock_listeners.add(on_deadlock)
    log.info("%s", greeting)
    ended = threading.Event()
    outcome = in_thread(worker.run)
    outcome.add_done_callback(lambda _: ended.set())
    while not (received or ended.wait(POLL_INTERVAL)):
        pass
    if received:
        log.info(
            "received %s: accepting no new runs, and waiting for running steps to finish",
            signal.Signals(received[0]).name,
        )
    outcome.result()
    if deadlocked:
        for number in SIGNALS:  # the restart must not swallow a signal
            signal.signal(number, signal.SIG_DFL)
        if not received:
            restarter.restart(deadlocked[0])


def _restore_in_children(handlers: dict[signal.Signals, signal._HANDLER]) -> None:
    """Give forked children the handlers from before the worker's, so that their parent can terminate them."""
    if sys.platform == "win32":
        return
    masks = threading.local()

    def block() -> (
        None
    ):  # Python discards a signal that a child gets before its handlers are restored
        masks.before = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, masks.before)

    def restore() -> None:
        while (
            handlers
        ):  # restore only once, so that a child can pass its own handlers to its children
            number, handler = handlers.popitem()
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=restore)
