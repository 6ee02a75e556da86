# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads an agent's state as its next step would get it, without a claim or a write."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Protocol

from .._base.errors import Corrupt, Invalid, VersionGone
from .._base.version import AgentInfo, Version
from .._codec import state as _state
from .._codec.schema import Migrations, StateSchema, is_blank


class History(Protocol):
    """The part of an agent's handle that a reader uses."""

    name: str

    def show(self) -> AgentInfo:
        """Describe the agent."""

    def versions(self) -> Iterator[Version]:
        """List the versions, newest first."""

    def _load(self, read: Callable[[bytes, str], bytes], *, version: int) -> bytes: ...


def read_as_step(
    agent: History,
    start: Any,
    schema: str,
    migrations: Migrations,
    check: Callable[[Any], object] | None,
) -> Any:
    """Return the newest state, or the one to which a runner would roll the agent back."""
    initial, content_type = _state.encode_state(start)
    state_schema = StateSchema(content_type, _state.kind_of(start), schema, check)

    def load(version: Version) -> Any:
        stored = agent._load(lambda data, _: data, version=version.number)
        data, state, _ = state_schema.restore(agent.name, version, stored, migrations)
        return state_schema.decode(data) if check else state  # the check may change the state

    newest = agent.show().version
    if newest is None or is_blank(newest):
        return state_schema.decode(initial)
    try:
        return load(newest)
    except (Corrupt, Invalid, VersionGone) as error:
        bad = error
    for version in agent.versions():
        if version.number != newest.number and not is_blank(version):
            try:
                return load(version)
            except Corrupt, Invalid, VersionGone:
                continue
    raise Corrupt(f"agent {agent.name!r} has no usable version") from bad
