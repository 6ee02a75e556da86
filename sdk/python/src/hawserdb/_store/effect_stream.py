# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Assigns the values that an effect streams to that effect."""

from __future__ import annotations

import contextvars
from collections.abc import Callable
from typing import Any

from .._tasks.waits import resolve
from .stream_writer import Halves, Output, encode_chunk

current_effect: contextvars.ContextVar[EffectStream | None] = contextvars.ContextVar(
    "hawserdb effect", default=None
)


class EffectStream:
    """The chunks of one call of an effect.

    They form a separate step, because a repeated turn does not repeat the effect.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.output: Output | None = None
        self.halves = Halves()
        self.has_returned = False

    async def call(self, function: Callable[[str], Any], key: str) -> Any:
        """Call the effect's function, and store its chunks before its outcome is recorded."""
        token = current_effect.set(self)
        try:
            result = await resolve(function(key))
        except BaseException:
            if self.output:
                self.output.reset()
            raise
        finally:
            self.has_returned = True
            current_effect.reset(token)
        if self.output:
            rest = self.halves.end()
            if rest:
                self.output.add(encode_chunk(rest))
            await self.output.writer.flush()  # an error fails the turn, but not the effect
        return result

    def commit(self) -> None:
        """Notify readers that the effect is recorded."""
        if self.output:
            self.output.commit()
