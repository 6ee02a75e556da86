# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decodes and validates the states that the steps of a run receive."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .._base.errors import Invalid, Unavailable
from .._base.transient import is_transient
from . import state as _state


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
