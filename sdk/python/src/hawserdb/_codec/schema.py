# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decodes and validates the states that the steps of a run receive."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from .._base.errors import HawserError, Invalid, Unavailable
from .._base.transient import is_transient
from .._base.version import Version
from . import state as _state
from .unknown import UnknownFields

Migrations = Mapping[str, Callable[[Any], Any]]


class Format(NamedTuple):
    """The fields of a :class:`Version` that are needed to decode its state."""

    number: int
    schema: str
    content_type: str


def is_blank(version: Version) -> bool:
    """Report whether a version is the empty one with which a message has created the agent."""
    return not version.size and not version.content_type


@dataclass(frozen=True)
class StateSchema:
    """The content type, class, schema name and check of an agent's states."""

    content_type: str
    kind: Any
    schema: str
    check: Callable[[Any], object] | None

    def decode(self, data: bytes) -> Any:
        """Decode a state for a step."""
        return _state.decode(data, self.content_type, self.kind)

    def restore(
        self,
        agent: str,
        version: Version | Format,
        data: bytes,
        migrations: Migrations,
        decode_own: Callable[[], Any] | None = None,
    ) -> tuple[bytes, Any, UnknownFields]:
        """Migrate and validate the data of a version.

        Return the migrated data, the state that the check has seen, and its unknown fields.
        ``decode_own`` decodes the data if it is known to have no unknown field.

        Raises:
            Invalid: The program's check rejects a state that this build fully understands.
            HawserError: With the code ``schema``, if another build must handle the version.
        """

        def foreign(problem: str) -> HawserError:
            return HawserError(
                f"version {version.number} of agent {agent!r} {problem}; "
                "run the program that wrote it, or add a migration",
                code="schema",
            )

        if version.schema != self.schema and version.schema not in migrations:
            raise foreign(
                f"has schema {version.schema!r}, "
                f"and there is no migration from it to {self.schema!r}"
            )
        try:
            if version.schema != self.schema:
                decode_own = None
                migrated = migrations[version.schema](_state.decode(data, version.content_type))
                data, _ = _state.encode_state(migrated)
            state = decode_own() if decode_own else self.decode(data)
        except Invalid as error:
            raise foreign(f"is intact, but this build cannot decode it: {error}") from error
        unknown = UnknownFields(self.kind)
        if not decode_own:
            unknown.find(data, state)
        try:
            self.verify(state)
        except Invalid as error:
            if unknown:
                raise foreign(f"has fields that this build does not know, and {error}") from error
            raise
        return data, state, unknown

    def verify(self, state: Any) -> None:
        """Raise Invalid if the program's check rejects a decoded state.

        The check may change the state.
        """
        try:
            is_refused = (
                self.check is not None and (result := self.check(state)) is not None and not result
            )
        except Exception as error:
            if is_transient(error):  # a transient error does not mean that the state is invalid
                raise Unavailable(f"the state check could not finish: {error}") from error
            raise Invalid(
                f"the check rejected the state: {type(error).__name__}: {error}"
            ) from error
        if is_refused:
            raise Invalid("the check rejected the state")
