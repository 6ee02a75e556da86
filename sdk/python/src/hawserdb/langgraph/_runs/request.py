# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The arguments of a run, which its checkpoints store for the process that resumes it.

TypeScript uses the same format.
"""

from __future__ import annotations

import datetime
import decimal
import re
import secrets
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import EXCLUDED_METADATA_KEYS, PendingWrite
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME

from ..compat import (
    DURABILITY,
    ERROR_PREFIX,
    NULL_TASK,
    PRIVATE_PREFIX,
    RESUME_MAP,
    Loop,
    question_id,
)
from ..errors import CannotResume
from ..record import Record, Value
from ..values import dump, load
from .identity import DEFAULT_NAME

RESUMED_ID = "__hawser_request"  # in the config of a resumed run: the id of its request
# The key in ``configurable`` with the name of a graph. In the config of a resumed run, it names the
# graph that may continue the thread. A stored request uses it too, because Python's readers reject
# an unknown field.
GRAPH = "__hawser_graph"
# The key in ``configurable`` that lists the keys that checkpoints must not contain, not even by
# name.
UNSTORED = "__hawser_unstored"
SECTIONS = ("configurable", "metadata")
THREAD_ID = ("configurable", "thread_id")
OPTIONS = ("recursion_limit", "max_concurrency", "run_name")
POSITIONS = ("before", "after")
INTERNAL = (PRIVATE_PREFIX, "__hawser_")
SCALARS = (str, int, float, bool, type(None))
LEAVES = (*SCALARS, uuid.UUID, datetime.date, datetime.datetime, decimal.Decimal)
# This includes the words that LangGraph uses to filter traces.
SECRET = re.compile("^__|key|token|secret|password|auth|credential|cookie", re.IGNORECASE)
MAX_DEPTH = 16  # of nested lists and dicts


@dataclass(frozen=True)
class Request:
    """The arguments of one call of ``invoke`` or ``stream``.

    A takeover keeps the request of the run that it resumes.
    """

    id: str
    turn: int = 0
    """The number of answers from the console with which the request has continued."""
    config: Mapping[str, Any] = field(default_factory=dict)
    durability: str = ""
    breakpoints: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The nodes before and after which the run stops. "*" stands for all nodes."""
    overrides: Sequence[str] = ()
    """Which compiled breakpoints the call has replaced: "before", "after", or both."""
    answers: Mapping[str, Any] = field(default_factory=dict)
    """The answers that the run has received, by the ids of their interrupts."""
    context: Any = None
    context_type: str = ""
    """The name of the context's class, if the run had a context.

    ``context`` is None unless it is stored.
    """
    omitted: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The keys of ``configurable`` and ``metadata`` whose values are not stored."""
    replaced: Sequence[str] = ()
    """The omitted values that have replaced defaults of the graph, as "SECTION.KEY"."""
    replay: str = ""
    """The id before which the run's subgraphs look up their memory.

    It is set if the run started at an explicit checkpoint.
    """
    graph: str = ""
    """The name of the run's graph, if it is known."""

    @classmethod
    def of(cls, loop: Loop, serde: SerializerProtocol, *, store_context: bool) -> Request:
        """Return the request of a starting run."""
        given, context = without_unstored(loop.config), loop.context
        # LangGraph marks its default recursion limit with a subclass of int.
        config: dict[str, Any] = {
            key: given[key] for key in OPTIONS if type(given.get(key)) in (int, str)
        }
        omitted: dict[str, list[str]] = {}
        for section in SECTIONS:
            for key, value in given.get(section, {}).items():
                is_excluded = key in EXCLUDED_METADATA_KEYS and (section, key) != THREAD_ID
                if is_excluded or str(key).startswith(INTERNAL):
                    continue
                if is_storable(serde, key, value):
                    config.setdefault(section, {})[key] = value
                elif key != "thread_id":
                    omitted.setdefault(section, []).append(str(key))
        return cls(
            secrets.token_hex(6),
            config={**config, "tags": loop.tags} if loop.tags else config,
            durability=given["configurable"].get(DURABILITY, ""),
            breakpoints={when: names for when in POSITIONS if (names := loop.breakpoints(when))},
            overrides=[when for when in POSITIONS if loop.overrides_breakpoints(when)],
            context=context if store_context and _survives(serde, context) else None,
            context_type="" if context is None else type(context).__qualname__,
            omitted=omitted,
            replaced=[
                f"{section}.{key}"
                for section, keys in omitted.items()
                for key in keys
                if loop.has_default(section, key) and not loop.uses_default(section, key)
            ],
            graph=loop.name or DEFAULT_NAME,
        )

    @classmethod
    def load(cls, serde: SerializerProtocol, record: Record) -> Request:
        """Return the request of a checkpoint, or raise CannotResume."""
        if not record.request:
            raise CannotResume(
                "the run's arguments are unknown, because its checkpoint does not store them"
            )
        try:
            fields = load(serde, record.request)
            graph = fields.get("config", {}).get("configurable", {}).pop(GRAPH, "")
            return cls(**fields, graph=graph)
        except Exception as error:
            raise CannotResume(
                f"this process cannot decode the run's arguments ({type(error).__name__})"
            ) from error

    def dump(self, serde: SerializerProtocol) -> Value:
        """Serialize the fields that are not empty."""
        fields = {name: value for name, value in vars(self).items() if value}
        if fields.pop("graph", None):
            configurable = {**self.config.get("configurable", {}), GRAPH: self.graph}
            fields["config"] = {**self.config, "configurable": configurable}
        return dump(serde, fields)

    def config_for(self, thread: str, graph: str) -> RunnableConfig:
        """Return the config with which the graph of a name resumes the request on a thread."""
        configurable = {**self.config.get("configurable", {}), RESUMED_ID: self.id, GRAPH: graph}
        if str(configurable.get("thread_id")) != thread:
            # A fork has another id. An equal id is not replaced, so that a number keeps its type.
            configurable["thread_id"] = thread
        if self.durability:
            configurable[DURABILITY] = self.durability
        return cast("RunnableConfig", {**self.config, "configurable": configurable})

    def with_answers(self, given: object, writes: Sequence[PendingWrite]) -> Request:
        """Return the request with the answers in ``Command(resume=given)``.

        By default the answer comes from ``writes``.
        """
        if is_by_id(given):
            return replace(self, answers=cast("Mapping[str, Any]", given))
        if given is None:
            given = next(
                (
                    value
                    for task, channel, value in writes
                    if (task, channel) == (NULL_TASK, RESUME)
                ),
                None,
            )
        ids = {id for _, id in _questions(writes)}  # noqa: A001
        return replace(
            self, answers={ids.pop(): given} if given is not None and len(ids) == 1 else {}
        )

    def restore_answers(self, loop: Loop, writes: Sequence[PendingWrite]) -> None:
        """Give a starting graph the answers to the open questions in its checkpoint's writes.

        A task that has failed after it received an answer still shows its question.
        """
        questions = [(task, key) for task, key in _questions(writes) if key in self.answers]
        answers = {key: self.answers[key] for _, key in questions}
        loop.configure(RESUME_MAP, answers)
        failed = {task for task, channel, _ in writes if channel == ERROR}
        used = {
            task: value for task, channel, value in writes if channel == RESUME and task in failed
        }
        if not used:
            return
        if question_id:
            loop.withhold_used_answers({task: len(values) for task, values in used.items()})
            return
        # Only the values distinguish questions with equal ids.
        unused = {key for task, key in questions if used.get(task, [])[-1:] != [answers[key]]}
        loop.configure(RESUME_MAP, {key: answers[key] for key in unused})

    def restore(self, loop: Loop, *, is_secret: bool) -> None:
        """Give the request's arguments to a starting run, or raise CannotResume.

        The run's own values and context have priority.
        """
        config = loop.config
        for section, keys in self.omitted.items():
            key = next((key for key in keys if not self._is_supplied(loop, section, key)), None)
            if key:
                name = "a key" if is_secret else repr(key[:100])
                raise CannotResume(
                    f"the value of {name} in {section} is not stored, "
                    "because it is an object or may be a secret"
                )
        for name in (name for names in self.breakpoints.values() for name in names):
            if name != "*" and name not in loop.nodes:
                raise CannotResume(
                    f"the run has a breakpoint at the node {name[:100]!r}, "
                    "which the graph no longer has"
                )
        if self.context_type and loop.context is None:
            if self.context is None:
                raise CannotResume("the run had a context, which is not stored")
            if type(self.context).__qualname__ != self.context_type:
                raise CannotResume(
                    f"the run's context is no longer a valid {self.context_type[:100]}"
                )
            loop.context = self.context
        # The config is not from config_for, so defaults fill its gaps.
        is_bare = RESUMED_ID not in config["configurable"]
        for section in SECTIONS:
            for key, value in self.config.get(section, {}).items():
                if key not in config[section] or (is_bare and loop.uses_default(section, key)):
                    loop.configure(key, value, section)
        config.update({key: self.config[key] for key in OPTIONS if key in self.config})
        for when in POSITIONS:
            own = (
                ()
                if when in self.overrides and not loop.overrides_breakpoints(when)
                else loop.breakpoints(when)
            )
            loop.set_breakpoints(when, [*self.breakpoints.get(when, ()), *own])

    def _is_supplied(self, loop: Loop, section: str, key: str) -> bool:
        """Report whether a starting run has a value for an omitted key.

        A default that the request has replaced does not count.
        """
        if f"{section}.{key}" in self.replaced and loop.uses_default(section, key):
            return False
        return key in map(str, loop.config.get(section, {}))


def without_unstored(config: Any) -> Any:
    """Return a config without the entries of ``configurable`` that ``UNSTORED`` lists."""
    keys = config["configurable"].get(UNSTORED)
    if not keys:
        return config
    hidden = {key: value for key, value in config["configurable"].items() if key in keys}
    configurable = {
        key: value for key, value in config["configurable"].items() if key not in hidden
    }
    # langchain-core copies some entries, such as "model", to the metadata.
    metadata = {
        key: value
        for key, value in (config.get("metadata") or {}).items()
        if key not in hidden or hidden[key] != value
    }
    return {**config, "configurable": configurable, "metadata": metadata}


def is_by_id(answer: object) -> bool:
    """Report whether LangGraph reads ``Command(resume=...)`` as answers by interrupt id."""
    return isinstance(answer, dict) and all(
        isinstance(key, str) and re.fullmatch("[0-9a-f]{32}", key) for key in answer
    )


def _questions(writes: Sequence[PendingWrite]) -> list[tuple[str, str]]:
    """Return the task and the id of each interrupt whose task has not finished."""
    finished = {
        task
        for task, channel, _ in writes
        if channel not in (INTERRUPT, RESUME) and not channel.startswith(ERROR_PREFIX)
    }
    return [
        (
            task,
            question.get("id", "") if isinstance(question, dict) else getattr(question, "id", ""),
        )
        for task, channel, value in writes
        if channel == INTERRUPT and task not in finished
        for question in (value if isinstance(value, (list, tuple)) else [value])
    ]


def is_storable(serde: SerializerProtocol, key: object, value: object) -> bool:
    """Report whether an entry of a config may be stored.

    LangGraph itself stores scalars, unless their key begins with "__".
    """
    if not isinstance(key, str) or key.startswith("__"):
        return False
    return type(value) in SCALARS or (
        _is_data(value, MAX_DEPTH, is_secret=bool(SECRET.search(key))) and _survives(serde, value)
    )


def _is_data(value: object, depth: int, *, is_secret: bool) -> bool:
    """Report whether a value is plain data, with no string below a key that suggests a secret."""
    if type(value) is list and depth:
        return all(_is_data(item, depth - 1, is_secret=is_secret) for item in value)
    if type(value) is dict and depth:
        return all(
            isinstance(key, str)
            and _is_data(item, depth - 1, is_secret=is_secret or bool(SECRET.search(key)))
            for key, item in value.items()
        )
    return type(value) in LEAVES and not (is_secret and isinstance(value, str))


def _survives(serde: SerializerProtocol, value: object) -> bool:
    """Report whether the serializer restores a value unchanged."""
    try:
        copy = load(serde, dump(serde, value))
        return type(copy) is type(value) and bool(
            type(value).__eq__ is object.__eq__ or copy == value
        )
    except Exception:
        return False
