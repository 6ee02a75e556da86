# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Receives the text of LangChain's chat models, for the LangChain and LangGraph adapters."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult

from .compat import StreamingHandler
from .text_stream import TextStream

NO_STREAM = "nostream"  # LangGraph's tag for a model whose text is not for users


class ModelCalls:
    """Writes the text of one step's model calls in the order of their starts.

    Parallel calls therefore do not interleave.
    """

    def __init__(self, text: TextStream) -> None:
        self.text = text
        self._lock = threading.Lock()
        self._pieces: dict[UUID, list[str]] = {}
        self._running: dict[UUID, None] = {}  # the first call streams, and the others wait for it

    def begin(self, call: UUID) -> None:
        """Register a call."""
        with self._lock:
            self._pieces[call], self._running[call] = [], None

    def add(self, call: UUID, piece: str) -> None:
        """Append to the text of a call."""
        with self._lock:
            self._pieces[call].append(piece)
            if call == next(iter(self._running), None):
                self.text.write(piece)

    def end(self, call: UUID, text: str) -> None:
        """Set the final text of a call. It is empty if the call has failed."""
        with self._lock:
            self._pieces[call] = [text]
            del self._running[call]
            visible: list[str] = []
            for other, pieces in self._pieces.items():
                visible += pieces
                if other in self._running:
                    break
            self.text.replace("".join(visible))


class TokenHandler(StreamingHandler, BaseCallbackHandler):
    """Makes chat models stream.

    ``find`` selects the step for the metadata of a call, or returns None to ignore the call.
    ``on_hidden`` receives the whole text of each model that has the tag ``nostream``.
    """

    run_inline = True  # keeps the order of tokens in async programs
    raise_error = True

    def __init__(
        self,
        find: Callable[[Mapping[str, Any]], ModelCalls | None],
        on_hidden: Callable[[str], None] | None = None,
    ) -> None:
        self._find, self._on_hidden = find, on_hidden
        self._calls: dict[UUID, ModelCalls] = {}

    def on_chat_model_start(self, *_: Any, run_id: UUID, **options: Any) -> None:
        """Assign a call to its step."""
        is_hidden = NO_STREAM in (options.get("tags") or ())
        calls = None if is_hidden else self._find(options.get("metadata") or {})
        if calls:
            self._calls[run_id] = calls
            calls.begin(run_id)

    def on_llm_new_token(self, token: Any, *, run_id: UUID, chunk: Any = None, **_: Any) -> None:
        """Stream the text of a chunk, without its reasoning and tool calls."""
        calls = self._calls.get(run_id)
        if calls:
            calls.add(run_id, _text_of(chunk) if chunk else token if isinstance(token, str) else "")

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **options: Any) -> None:
        """Stream the rest of the text. That is the whole text if the model cannot stream."""
        text = "".join(_text_of(choices[0]) for choices in response.generations if choices)
        calls = self._calls.pop(run_id, None)
        if calls:
            calls.end(run_id, text)
        elif self._on_hidden and NO_STREAM in (options.get("tags") or ()):
            self._on_hidden(text)

    def on_llm_error(self, error: BaseException, *, run_id: UUID, **_: Any) -> None:
        """Discard the text of a failed call."""
        calls = self._calls.pop(run_id, None)
        if calls:
            calls.end(run_id, "")


def _text_of(generation: Any) -> str:
    return str(getattr(generation, "message", generation).text)
