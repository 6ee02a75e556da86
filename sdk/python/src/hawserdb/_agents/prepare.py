# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Applies a program's ``prepare`` to a state, for both forms of votes."""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from .._base.errors import Corrupt, HawserError, VoteNo
from .._base.scrub import scrub
from .._base.transient import is_transient
from .._codec import state as _state
from .._codec.schema import StateSchema
from .._codec.unknown import UnknownFields
from .._tasks.calls import in_thread
from .parts import Origins, is_in_order, origins_of, parts_of

log = logging.getLogger("hawserdb")

PREPARE_TIME = 30.0  # seconds; a hung prepare must not lock the steps out of the state
MAX_REASON = 256  # bytes

# An attribute that dataclasses.astuple and asdict omit, because programs unpack their results.
if TYPE_CHECKING:
    UnlistedStr = str
else:
    UnlistedStr = dataclasses.InitVar


@dataclasses.dataclass(frozen=True)
class TxnRequest:
    """A transaction's request to one agent, which its ``prepare`` function receives.

    All participants get the same id, and ``prepare`` can be called again for one request. So key
    external work by ``agent``, ``id`` and ``attempt``.
    """

    id: str
    """The id of the transaction."""
    payload: bytes
    attempt: int = dataclasses.field(default=0, compare=False)
    """Distinguishes the transactions with one id."""
    agent: UnlistedStr = dataclasses.field(default="", kw_only=True)
    """The name of the agent that votes, as in ``turn.agent.name``."""

    def __post_init__(self, agent: str) -> None:  # type: ignore[override]
        object.__setattr__(self, "agent", agent)

    def json(self, as_: Any = None) -> Any:
        """Decode the payload as JSON.

        Args:
            as_: A dataclass or a pydantic model to convert the payload to.

        Returns:
            A dict, a list or another JSON value, or an instance of ``as_``.
        """
        return _state.decode(self.payload, _state.JSON, as_, "the payload")


Prepare = Callable[[Any, TxnRequest], Any]


class States(NamedTuple):
    """The states on which an agent votes."""

    saved: bytes
    unsaved: bytes
    """The state of a waiting step. Without one, it equals ``saved``."""
    has_unknown: bool
    """Whether the states may have fields that this build does not know."""
    is_exposed: bool = False
    """Whether the waiting step may hold references into its state."""


class NextStates(NamedTuple):
    """The states that a yes leaves."""

    saved: bytes
    unsaved: bytes
    origins: Origins
    """The origins of the parts of ``unsaved``."""


class Preparer:
    """A program's ``prepare``, with the schema of its states."""

    def __init__(self, state_schema: StateSchema, prepare: Prepare) -> None:
        self.state_schema = state_schema
        self._prepare = prepare

    def headers(self) -> dict[str, str]:
        """Return the headers that describe a state."""
        schema = self.state_schema.schema
        return {
            "Content-Type": self.state_schema.content_type,
            **({"Hawser-Schema": schema} if schema else {}),
        }

    def plain(self, data: bytes) -> Any:
        """Decode a state as JSON values."""
        return _state.decode(data, self.state_schema.content_type)

    def apply(self, request: TxnRequest, states: States) -> NextStates:
        """Return the states after a transaction, or raise the error of prepare or the check."""
        is_saved = states.unsaved == states.saved
        has_unknown, is_exposed = states.has_unknown, states.is_exposed
        saved, origins = self._change(
            states.saved, request, has_unknown=has_unknown, is_traced=is_exposed and is_saved
        )
        unsaved = saved
        if not is_saved:
            unsaved, origins = self._change(
                states.unsaved, request, has_unknown=has_unknown, is_traced=is_exposed
            )
        return NextStates(saved, unsaved, origins)

    def _change(
        self, data: bytes, request: TxnRequest, *, has_unknown: bool, is_traced: bool
    ) -> tuple[bytes, Origins]:
        """Apply prepare to a state, and return the validated result.

        With ``is_traced``, also return the origins of its parts.
        """
        state, unknown = self.state_schema.decode(data), UnknownFields(self.state_schema.kind)
        if has_unknown:
            unknown.find(data, state)
        before = parts_of(state) if is_traced and self._is_in_order(state, data) else {}
        result = in_thread(self._prepare, state, request).result(PREPARE_TIME)
        kinds = {type(state), type(result)}
        if len(kinds) > 1 and type(None) not in kinds and kinds != {int, float}:
            raise TypeError(
                f"prepare must return the next state or None, not {type(result).__name__}; "
                "raise VoteNo to vote no"
            )
        state = state if result is None else result
        data = unknown.add(_state.encode_state(state, self.state_schema.kind)[0], state)
        decoded = self.state_schema.decode(data)
        origins = origins_of(state, before) if before and self._is_in_order(decoded, data) else {}
        self.state_schema.verify(decoded)
        return data, origins

    def _is_in_order(self, decoded: Any, data: bytes) -> bool:
        """Report whether decoding has left all parts in their places. A validator can sort them."""
        if self.state_schema.kind is None:
            return True
        return is_in_order(self.plain(data), self.plain(_state.encode(decoded)[0]))


def reason_against(error: Exception, agent: str) -> str | None:
    """Return the reason for the no that an error of prepare causes, or None if it is transient."""
    if isinstance(error, VoteNo):
        return _one_line(str(error))
    if is_transient(error):
        return None
    log.error("agent %r votes no because prepare failed", agent, exc_info=error)
    return f"prepare failed with {type(error).__name__}"


def failure_text(error: BaseException) -> str:
    """Describe an error that prevents a vote, for the transaction's initiator."""
    is_foreign = isinstance(error, HawserError) and error.code == "schema"
    is_unreadable = is_foreign or isinstance(error, Corrupt)
    kind = "its state cannot be decoded" if is_unreadable else type(error).__name__
    return _one_line(scrub(f"{kind}: {error}"))


def _one_line(text: str) -> str:
    """Truncate a reason and remove control characters, so that a node accepts it."""
    printable = "".join(c if c.isprintable() else " " for c in text)
    return printable.encode()[:MAX_REASON].decode(errors="ignore").strip() or "for no reason given"
