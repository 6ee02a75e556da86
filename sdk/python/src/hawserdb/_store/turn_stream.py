# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Assigns the values that a turn streams to that turn or to one of its effects."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

from .agent import Owned
from .effect_stream import current_effect
from .stream_writer import Halves, OnStored, Output, StreamWriter, encode_chunk

STREAMED = "hawser.streamed"  # the label with which a save commits the turn of an attempt

_creating = threading.Lock()  # several threads of a step may stream its first value


class TurnStream:
    """The chunks of one turn."""

    def __init__(self, own: Owned) -> None:
        self._own = own
        self._output: Output | None = None  # the chunks since the last save
        self._effects: list[Output] = []
        self._halves = Halves()
        # An effect that runs this whole agent; the turn's chunks do not belong to it.
        self._outer_effect = current_effect.get()
        # The values that were streamed during the save in flight.
        self._deferred: list[tuple[bytes, OnStored]] | None = None
        self._is_closed = False
        self.drops_if_full = False
        """Whether the turn continues without its chunks if the stream is full."""

    @property
    def has_chunks(self) -> bool:
        """Whether the turn has streamed since its last save."""
        return bool(self._output or self._effects)

    def add(self, value: Any, on_stored: OnStored = None) -> StreamWriter:
        """Queue a value without waiting, and return the writer that sends it."""
        own, effect = self._own, current_effect.get()
        if effect and (effect is self._outer_effect or effect.has_returned):
            effect = None
        data = encode_chunk((effect.halves if effect else self._halves).feed(value))
        with _creating:
            writer = own._writer = own._writer or StreamWriter(own._db, lambda: own)
            if self._is_closed:
                return writer
            if effect and not effect.has_returned:
                if not effect.output:
                    effect.output = Output(writer, effect.name, drops_if_full=self.drops_if_full)
                    self._effects.append(effect.output)
                # This raises no error, because an error would leave the effect's outcome unknown.
                effect.output.add(data, on_stored)
            elif self._deferred is not None:
                self._deferred.append((data, on_stored))
            else:
                own.check()
                self._output = self._output or Output(writer, drops_if_full=self.drops_if_full)
                self._output.check()
                self._output.add(data, on_stored)
        return writer

    async def flush(self) -> None:
        """Wait until the chunks are stored, or raise the reason why they were not."""
        writer = self._own._writer
        if writer:
            await writer.flush()
        for output in (self._output, *self._effects):
            if output:
                output.check()

    @contextlib.contextmanager
    def saving(self) -> Iterator[None]:
        """Defer the values that other threads and tasks stream during a save.

        The next save must commit them.
        """
        with _creating:
            self._deferred = self._deferred or []
        try:
            yield
        finally:
            with _creating:
                deferred, self._deferred = self._deferred, None
                writer = self._own._writer
                if deferred and writer:
                    self._output = self._output or Output(writer, drops_if_full=self.drops_if_full)
                    for data, on_stored in deferred:
                        self._output.add(data, on_stored)

    def labels(self) -> dict[str, str]:
        """Return the labels with which a save commits the turn."""
        return (
            {STREAMED: self._output.attempt} if self._output and not self._output.is_dropped else {}
        )

    def saved(self) -> None:
        """Begin a new attempt, because a save has committed the earlier chunks."""
        self._output, self._effects = None, []

    def close(self) -> None:
        """End the turn's text, and drop later values from work that the step has left running."""
        with _creating:
            rest = None if self._is_closed else self._halves.end()
            writer = self._own._writer
            if rest and writer:
                self._output = self._output or Output(writer, drops_if_full=self.drops_if_full)
                self._output.add(encode_chunk(rest))
            self._is_closed = True

    def reset(self) -> None:
        """Make readers discard the chunks since the last save."""
        if self._output:
            self._output.reset()
