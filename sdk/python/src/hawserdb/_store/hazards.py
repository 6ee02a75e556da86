# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks the version that a program knows, and logs warnings once per agent."""

from __future__ import annotations

import contextlib
import logging
import threading
import weakref
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field

from .._base.wake import wake_of
from .handle import Handle

log = logging.getLogger("hawserdb")

MAX_AGENTS = 100  # per client and hazard; further agents are not logged

_lock = threading.Lock()
# The transport identifies its client, because a subclass of the client may have no hash.
_warned: weakref.WeakKeyDictionary[object, dict[str, set[str]]] = weakref.WeakKeyDictionary()


@dataclass
class KnownVersion:
    """The last version that a program has loaded or saved, through a handle or its claims."""

    number: int | None = None
    schema: str = ""
    wake: dict[str, str] = field(default_factory=dict)
    """The labels of the version's wake time."""
    seen: str | None = None
    is_loaded: bool = False
    """Whether the program itself has loaded the version, and not a runner."""

    def record(
        self,
        number: int,
        schema: str = "",
        seen: str | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Record a version, or with the number 0, that the agent does not exist."""
        self.number, self.schema, self.seen, self.is_loaded = number, schema, seen, False
        self.wake = wake_of(labels) if labels else {}

    def differs_from(self, number: int, seen: str | None) -> bool:
        """Report whether the program knows another version. A restored cluster reuses numbers."""
        generations = {each.partition(".")[0] for each in (self.seen, seen) if each}
        return self.number is not None and (self.number != number or len(generations) > 1)

    @contextlib.contextmanager
    def unless_loaded(self) -> Iterator[None]:
        """Ignore a commit that a block records, if the program has loaded an earlier state."""
        before = asdict(self)
        yield
        if before["is_loaded"]:
            vars(self).update(before)


def warn_once(agent: Handle, hazard: str, *, max_agents: int = MAX_AGENTS) -> None:
    """Log a hazard, unless the agent's client has already logged it for this agent.

    A client logs a hazard for ``max_agents`` agents at most.
    """
    with _lock:
        names = _warned.setdefault(agent._db._transport, {}).setdefault(hazard, set())
        if agent.name in names or len(names) >= max_agents:
            return
        names.add(agent.name)
    log.warning("agent %r: %s", agent.name, hazard)
