# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the answers of a thread: the AI messages with text in the state key ``messages``."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, convert_to_messages
from langchain_core.runnables import RunnableConfig
from langgraph.channels.base import BaseChannel
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import DeltaChannelHistory
from langgraph.checkpoint.serde.base import SerializerProtocol

from .._checkpoints.decode import decode_value
from .._checkpoints.shown import digest_of
from ..compat import empty_channel
from ..place import Place
from ..record import Record
from ..transcript import is_transcript, load_transcript

MESSAGES = "messages"


class Reader(Protocol):
    """The parts of ``HawserSaver`` that decode the values of a checkpoint."""

    serde: SerializerProtocol

    def get_delta_channel_history(
        self, *, config: RunnableConfig, channels: Sequence[str]
    ) -> Mapping[str, DeltaChannelHistory]: ...


class Answer(NamedTuple):
    """An AI message. ``is_recent`` means that no human message follows it."""

    id: str
    text: str
    digest: bytes
    is_recent: bool


def answers_in(value: object) -> list[Answer] | None:
    """Return the answers in a channel's value, or None if it is not a list of messages."""
    if not isinstance(value, (list, tuple)):
        return None
    messages = [message for item in value if (message := _message(item))]
    if value and not messages:
        return None
    asked = max(
        (i for i, message in enumerate(messages) if isinstance(message, HumanMessage)), default=-1
    )
    return [
        Answer(str(message.id or i), text, digest_of(text), i > asked)
        for i, message in enumerate(messages)
        if (isinstance(message, AIMessage) or getattr(message, "role", "") == "assistant")
        and (text := str(message.text))
    ]


def _message(item: Any) -> BaseMessage | None:
    """Return an item as a message.

    Reducers other than ``add_messages`` keep dicts and pairs. A string has no role.
    """
    if isinstance(item, (dict, list, tuple)):
        # LangChain raises errors of many types for a malformed message.
        with contextlib.suppress(Exception):
            return convert_to_messages([item])[0]
    return item if isinstance(item, BaseMessage) else None


def load_messages(
    saver: Reader, place: Place, record: Record, spec: object, *, with_writes: bool
) -> object:
    """Return the value of the channel ``spec``.

    ``with_writes`` adds the output of finished tasks, as ``get_state`` does.
    """
    if not isinstance(spec, BaseChannel):
        return None
    if MESSAGES in record.channels:
        stored = record.channels[MESSAGES][1]
        value = decode_value(saver.serde, stored)
        channel = spec.from_checkpoint(
            load_transcript(saver.serde, value, [stored]) if is_transcript(value) else value
        )
    elif isinstance(spec, DeltaChannel):
        history = saver.get_delta_channel_history(
            config=place.config(record.id), channels=[MESSAGES]
        )[MESSAGES]
        channel = delta = spec.from_checkpoint(history.get("seed", []))
        delta.replay_writes(history["writes"])
    else:
        channel = empty_channel(spec)
    value = channel.get() if channel.is_available() else None
    finished = record.writes if with_writes else ()
    writes = [
        decode_value(saver.serde, write.value) for write in finished if write.channel == MESSAGES
    ]
    if writes:
        # Writes that the reducer rejects fail the run, and never join the thread.
        with contextlib.suppress(Exception):
            channel.update(writes)
            return channel.get()
    return value
