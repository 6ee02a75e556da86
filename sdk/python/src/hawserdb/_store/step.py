# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Identifies the step, effect or durable step to which a transaction belongs.

The cluster keeps a step's commits with its agent, so that a repeat finds them.
"""

from __future__ import annotations

import abc
import contextlib
import contextvars
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import quote

from .._base.errors import HawserError
from .._base.occurrences import Occurrences
from .._tasks.waits import Flag
from .handle import Handle

KEEP_COMMITS: Mapping[str, str] = {"Keep-Commits": "true"}
"""The headers of a save that does not record the progress of a step."""
FORGET_COMMITS: Mapping[str, str] = {}
"""The headers of the save after which no repeat can reach the earlier transactions."""


def forget_scopes(names: Iterable[str]) -> Mapping[str, str]:
    """Return the headers of a save that forgets only the commits of some scopes."""
    value = ",".join(quote(name, safe="") for name in names)
    return {**KEEP_COMMITS, "Forget-Scope": value} if value else KEEP_COMMITS


@dataclass(frozen=True)
class Position:
    """The place in a step at which a transaction begins."""

    fence: str
    after: int
    """The newest version that the runner has saved or restored."""
    scope: str
    """The scope of a transaction outside of effects."""
    saves: int = 0
    """The number of saves in the middle of the step. Each one restarts the counts."""


@dataclass(frozen=True)
class TxnIdentity:
    """Is equal for the same transaction in each attempt of a step."""

    agents: frozenset[str]
    digest: bytes
    """The hash of the participants and their payloads."""
    id: str = ""
    """The id that the program has chosen. Without one, the next two fields are set."""
    scope: str = ""
    occurrence: int = 0


class Step(abc.ABC):
    """One attempt of a step, as its transactions see it."""

    def __init__(self) -> None:
        self.has_finished = False
        """Whether the attempt has succeeded, so that later calls do not belong to it."""
        self.has_failed = False
        """Whether a repeat makes the calls that this attempt has left running."""
        self.in_flight: set[Flag] = set()
        """A flag for each running transaction, which is set when its call ends."""

    @property
    @abc.abstractmethod
    def agent(self) -> Handle:
        """The agent that keeps the commits."""

    @abc.abstractmethod
    async def position(self) -> Position:
        """Save what a repeat needs in order to reach this place, and return the place."""

    @abc.abstractmethod
    def lose_claim(self, fence: str, error: HawserError) -> None:
        """Record that a node has rejected a fence."""

    def identity(self) -> str:
        """Return a text that is equal only for the attempts of this step, or "" if none is."""
        return ""

    def calling(self) -> contextlib.AbstractContextManager[object]:
        """Enclose a call that may have to wait for other agents."""
        return contextlib.nullcontext()

    def waiting(self, txn: TxnIdentity | None = None) -> contextlib.AbstractContextManager[object]:
        """Enclose the wait for an answer or a transaction. Effects pass no identity."""
        return contextlib.nullcontext()

    def record_commit(self, txn: TxnIdentity, txn_id: str, *, is_repeated: bool) -> None:  # noqa: B027
        """Record that a transaction outside of effects has returned a commit."""

    def record_failure(self, txn: TxnIdentity) -> None:  # noqa: B027
        """Record that a transaction outside of effects was aborted or refused."""


class Scope:
    """The code in which equal transactions are counted: a step, or one call of an effect in it."""

    def __init__(self, step: Step, effect: str = "") -> None:
        self.step = step
        self.effect = effect
        """The name of an effect's scope. It is empty for the step's own scope."""
        self.occurrences = Occurrences()
        self.has_returned = False

    @property
    def is_open(self) -> bool:
        """Whether a call in this scope still belongs to the step."""
        return not (self.has_returned or self.step.has_finished)


_current: contextvars.ContextVar[Scope | None] = contextvars.ContextVar(
    "hawserdb step", default=None
)


def current_scope() -> Scope | None:
    """Return the caller's innermost scope, or None outside of steps."""
    scope = _current.get()
    return scope if scope and scope.is_open else None


@contextlib.contextmanager
def in_scope(scope: Scope | None) -> Iterator[None]:
    """Make a scope current during a block."""
    outer = _current.get()
    _current.set(scope)
    try:
        yield
    finally:
        # Unlike reset, set also works if the garbage collector closes a coroutine.
        _current.set(outer)


@contextlib.contextmanager
def in_effect(agent: Handle, name: str) -> Iterator[None]:
    """Give the transactions of a block, which calls an effect's function, that effect's scope."""
    outer = current_scope()
    if not outer:
        yield
        return
    owner, namespace = outer.step.agent, agent._db.namespace
    is_own = (owner._db.namespace, owner.name) == (namespace, agent.name)
    prefix = "effect/" if is_own else f"effect of {namespace}/{agent.name}/"
    scope = Scope(outer.step, prefix + name)
    with in_scope(scope):
        yield
    scope.has_returned = True
