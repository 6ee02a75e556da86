# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stops a worker's process at SIGTERM or SIGINT."""

from __future__ import annotations

import os
import signal
import sys
import threading

from ..calls import in_thread
from .claim import log
from .worker import Worker

SIGNALS = (signal.SIGINT, signal.SIGTERM)
SIGNAL_DELAY = 0.2  # seconds by which a signal to all processes of a service may reach a step's child before the worker
POLL_INTERVAL = 0.05  # seconds; Python runs a handler only on the main thread, which a signal to another thread does not wake


def run_until_signal(worker: Worker, greeting: str) -> None:
    """Run a worker until a signal has stopped it. A second signal ends the process at once. Call it on the main thread."""
    received: list[int] = []

    def on_signal(number: int, _: object) -> None:
        for each in SIGNALS:
            signal.signal(each, signal.SIG_DFL)
        worker.stop()  # at once, so that no further step begins; the main thread holds none of the worker's locks
        received.append(number)

    _restore_in_children({number: signal.signal(number, on_signal) for number in SIGNALS})
    log.info("%s", greeting)
    ended = threading.Event()
    outcome = in_thread(worker.run)
    outcome.add_done_callback(lambda _: ended.set())
    while not (received or ended.wait(POLL_INTERVAL)):
        pass
    if received:
        log.info("received %s: accepting no new runs, and waiting for running steps to finish", signal.Signals(received[0]).name)
    outcome.result()


def _restore_in_children(handlers: dict[signal.Signals, signal._HANDLER]) -> None:
    """Give forked children the handlers from before the worker's, so that their parent can terminate them."""
    if sys.platform == "win32":
        return
    masks = threading.local()

    def block() -> None:  # Python discards a signal that a child gets before its handlers are restored
        masks.before = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, masks.before)

    def restore() -> None:
        while handlers:  # restore only once, so that a child can pass its own handlers to its children
            number, handler = handlers.popitem()
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=restore)
