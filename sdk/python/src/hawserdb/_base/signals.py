# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lets a signal end process 1 of a container, which ignores every signal that has no handler."""

from __future__ import annotations

import os
import signal


def restore_default(number: signal.Signals) -> None:
    """Make a signal end this process at once. Call this function on the main thread."""
    signal.signal(number, _exit if os.getpid() == 1 else signal.SIG_DFL)


def exit_on_sigterm() -> None:
    """Make SIGTERM end this process, unless it has a handler. Call this before slow imports."""
    if os.getpid() == 1 and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        restore_default(signal.SIGTERM)


def for_child(handler: signal._HANDLER) -> signal._HANDLER:
    """Return the handler that a forked child needs, if its parent had ``handler``."""
    return signal.SIG_DFL if handler in (None, _exit) else handler


def _exit(number: int, _: object) -> None:
    os._exit(128 + number)  # the application could catch SystemExit, or have started threads


def _restore_in_child() -> None:
    for number in (signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) is _exit:
            signal.signal(number, signal.SIG_DFL)


if os.getpid() == 1:
    os.register_at_fork(after_in_child=_restore_in_child)
