# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The interface through which the operator's director uses a subject's application."""

from __future__ import annotations

import abc
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from model.graphs.grammar import Part


@dataclass(frozen=True)
class Thread:
    user: str
    id: Any
    checkpoints: str
    """The name of the agent with the root graph's checkpoints."""
    record: str = ""
    """The name of the server's record."""

    @property
    def name(self) -> str:
        """The agent that stands for the whole thread in commands."""
        return self.record or self.checkpoints


@dataclass(frozen=True)
class View:
    """A thread as its user sees it. A thread without checkpoints has no messages."""

    messages: list[str]
    next: list[str]
    questions: list[str]
    status: str = field(default="", compare=False)


class Service(abc.ABC):
    """An application that keeps the threads of the users."""

    uses_tags = True
    """Whether an erasure selects by ``thread_tags``, instead of metadata."""

    @abc.abstractmethod
    def create(self, user: str, *, ttl_minutes: float = 0) -> Thread:
        """Return a new thread."""

    @abc.abstractmethod
    def begin(self, thread: Thread, request: Part) -> Callable[[], str | None]:
        """Start a turn. ``tags`` in the request replaces the user's ``thread_tags``.

        The result returns None until the run has ended, and then "success" or another outcome.
        """

    @abc.abstractmethod
    def view(self, thread: Thread) -> View | None:
        """Wait until a thread has no run, check its status and the searches for it, and return it.

        None means deleted.
        """

    @abc.abstractmethod
    def delete(self, thread: Thread) -> None:
        """Delete a thread as its user does."""

    @abc.abstractmethod
    def tag(self, user: str) -> str:
        """Return the tag that selects the threads of a user."""

    @abc.abstractmethod
    def close(self) -> None:
        """Stop all writers."""

    def start(self) -> None:  # noqa: B027
        """Start the application's processes, if it has any."""

    def run_stateless(self, user: str, request: Part) -> Thread:
        """Perform a turn in a temporary thread, and return that thread."""
        raise NotImplementedError

    def derive(self, thread: Thread, event: Part, request: Part) -> list[str]:
        """Let a thread's user create further records, and return their agents."""
        raise NotImplementedError

    def prune(self, thread: Thread) -> None:
        """Delete a thread with the request for several threads."""
        raise NotImplementedError

    def recreate(self, thread: Thread) -> None:
        """Create an empty thread with the id of a deleted thread."""
        raise NotImplementedError

    def respond(self, message: Part) -> Any:
        """Respond to a message for the world that is not a call of a graph."""
        raise NotImplementedError
