# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the text of a model as plain strings, for all adapters."""

from __future__ import annotations

from .._engine.journal import STREAMED
from .._store.stream_writer import Halves, Output, encode_chunk, well_formed
from ..durable._driver import stream
from ..durable._driver.execution import inside

MAX_PIECE = 8 << 10  # characters of one chunk; JSON needs up to six bytes for a character


class TextStream:
    """The text that readers show for one step.

    Writes never wait, because the model's response is in memory anyway.
    """

    def __init__(self) -> None:
        self._pieces: list[str] = []
        self._halves = Halves()

    def _add(self, data: bytes) -> None:
        raise NotImplementedError

    def _reset(self) -> None:
        raise NotImplementedError

    def write(self, text: str) -> None:
        """Append text. A surrogate pair may be split across two calls."""
        text = self._halves.feed(text)
        for start in range(0, len(text), MAX_PIECE):
            self._pieces.append(piece := text[start : start + MAX_PIECE])
            self._add(encode_chunk(piece))

    def replace(self, text: str) -> None:
        """Make readers show exactly ``text``.

        They get a reset unless it continues the text that they show.
        """
        shown, text, self._halves = "".join(self._pieces), well_formed(text), Halves()
        if not text.startswith(shown):
            self._reset()
            self._pieces, shown = [], ""
        self.write(text[len(shown) :])


class StepText(TextStream):
    """The text of the step of a durable run that creates this object.

    A full stream does not fail that step.
    """

    def __init__(self) -> None:
        super().__init__()
        attempt = inside.get()
        assert attempt  # noqa: S101
        self._attempt = attempt

    def _add(self, data: bytes) -> None:
        attempt, journal = self._attempt, self._attempt.execution.journal
        if not attempt.output:
            with journal.changing:
                journal.about.setdefault(STREAMED, 0)
            attempt.output = Output(
                stream.stream_of(journal).writer, attempt.key, drops_if_full=True
            )
        stream.add_to(attempt, data)

    def _reset(self) -> None:
        output, self._attempt.output = self._attempt.output, None
        if output:
            output.reset()
