# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The questions that the engine asks about the live workflow while it applies an event.

The answers come from imported modules, source files, the call stack and asyncio's tasks. They are
costly, so the engine asks only when a replay rule needs them, and events do not carry them.
"""

from __future__ import annotations

from typing import Protocol

WORKFLOW = ""  # stands for the workflow's function among the names of modules


class Program(Protocol):
    """The workflow code that executes a run. Each Engine gets one Program to inspect it."""

    @property
    def digest(self) -> str:
        """The digest of the workflow's source file."""

    def digest_of(self, module: str) -> str:
        """Return the digest of a module's source file, or an empty string if it has no file."""

    def has_function(self, name: str) -> bool:
        """Report whether the imported code contains a function with this full name."""

    def has_line(self, digest: str) -> bool:
        """Report whether the source file of the current caller contains a line with this digest."""

    def had_args(self, caller: object, digest: str) -> bool:
        """Report whether a call's arguments had this digest before their classes gained fields.

        ``caller`` is the field of that name in the call's Operation.
        """


class TaskView(Protocol):
    """The asyncio tasks of a workflow, or of one step, at one moment.

    The event Idle and the field Operation.blocks contain a TaskView.
    """

    @property
    def is_blocked(self) -> bool:
        """Whether it is certain that no task can continue until an operation ends."""

    @property
    def has_lock_waiters(self) -> bool:
        """Whether a task waits for a lock or a semaphore."""

    @property
    def has_queued_tasks(self) -> bool:
        """Whether a task still waits to begin its operations, for example behind a semaphore."""
