# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of LangGraph, its checkpointers, and its Pydantic messages.

LangGraph does not notify a checkpointer when a run starts or ends, so this module searches the call
stack for LangGraph's functions. If it finds no run, the saver cannot refuse that run before its
first checkpoint, and no other process can take it over.
"""

from __future__ import annotations

import collections
import contextlib
import contextvars
import functools
import inspect
import linecache
import operator
import weakref
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from itertools import compress, repeat
from types import FrameType
from typing import Any, TypeVar

from .._adapters.release import Release
from .._client.aio import _call

RELEASE = Release("LangGraph", "langgraph", "1.3.7", oldest="1.2")
CHECKPOINT = Release(
    "LangGraph's checkpoint library", "langgraph-checkpoint", "4.4.2", oldest="4.3"
)
POSTGRES = Release(
    "LangGraph's checkpointer for PostgreSQL",
    "langgraph-checkpoint-postgres",
    "3.3.1",
    oldest="3.2",
)
PYDANTIC = Release("Pydantic", "pydantic", "2.14.4", warns=False)

with RELEASE.checked({}):
    import langgraph.types
    import ormsgpack
    from langchain_core.callbacks import BaseCallbackHandler
    from langchain_core.callbacks.manager import BaseRunManager
    from langchain_core.messages import BaseMessage
    from langgraph._internal._typing import MISSING as MISSING
    from langgraph.channels.base import BaseChannel
    from langgraph.channels.delta import DeltaChannel
    from langgraph.constants import TAG_HIDDEN
    from langgraph.errors import GraphInterrupt

with CHECKPOINT.checked({}):
    from langgraph.checkpoint.base import WRITES_IDX_MAP, Checkpoint
    from langgraph.checkpoint.serde import types
    from langgraph.checkpoint.serde.base import SerializerProtocol
    from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
    from langgraph.checkpoint.serde.types import INTERRUPT

T = TypeVar("T")
DEPTH = 12  # stack frames that are searched; subclasses and wrappers of the saver add some
PARTS = {
    "langgraph.pregel._loop.SyncPregelLoop.__enter__": "self",
    "langgraph.pregel._loop.AsyncPregelLoop.__aenter__": "self",
    "langgraph.pregel._loop.PregelLoop.tick": "self",
    "langgraph.pregel._loop.PregelLoop.after_tick": "self",
}
# LangGraph's keys in ``configurable``.
DURABILITY, RUNTIME = "__pregel_durability", "__pregel_runtime"
RESUMING, RESUME_MAP = "__pregel_resuming", "__pregel_resume_map"
SCRATCHPAD = "__pregel_scratchpad"
# A key in the config of a subgraph whose thread continues from an old checkpoint.
REPLAYS = "__pregel_replay_state"
PRIVATE_PREFIX = "__pregel_"  # begins all of these keys; LangGraph's debug output omits such keys

ERROR_PREFIX = "__error"  # begins the names of the channels that a failed task writes
NULL_TASK = "00000000-0000-0000-0000-000000000000"  # the task of the writes of a Command

_KEYS = {
    "DURABILITY": DURABILITY,
    "RUNTIME": RUNTIME,
    "RESUMING": RESUMING,
    "RESUME_MAP": RESUME_MAP,
    "REPLAY_STATE": REPLAYS,
    "SCRATCHPAD": SCRATCHPAD,
}
_LOOP_FIELDS = (
    *(
        "checkpoint",
        "checkpoint_config",
        "config",
        "durability",
        "input",
        "interrupt_after",
        "interrupt_before",
        "manager",
        "put_writes",
    ),
    *("nodes", "specs", "status", "step", "stop", "tasks", "__init__.trigger_to_nodes"),
)
_STREAM_LOCALS = ("self", "stream", "interrupt_before", "interrupt_after")
_READ = {
    "langgraph._internal._constants.ERROR": "=__error__",
    "langgraph._internal._constants.NULL_TASK_ID": "=" + NULL_TASK,
    "langgraph._internal._queue.SyncQueue.__init__._queue": "",
    "langgraph.pregel._loop.AsyncPregelLoop.aaccept_push": "self task write_idx call",
    "langgraph.pregel._loop.SyncPregelLoop.accept_push": "self task write_idx call",
    **{
        f"langgraph._internal._constants.CONFIG_KEY_{name}": "=" + key
        for name, key in _KEYS.items()
    },
    **{f"langgraph.pregel._loop.PregelLoop.{name}": "" for name in _LOOP_FIELDS},
    **{
        f"langgraph.pregel.main.Pregel.{method}.{name}": ""
        for method in ("stream", "astream")
        for name in _STREAM_LOCALS
    },
    **{
        f"langgraph.pregel.main.Pregel.{method}.self": ""
        for method in ("bulk_update_state", "abulk_update_state")
    },
}
_CHECKPOINT_PARTS = (
    "base.BaseCheckpointSaver.get_delta_channel_history",
    "base.BaseCheckpointSaver.aget_delta_channel_history",
    "serde.jsonplus.JsonPlusSerializer.__init__.__unpack_ext_hook__",
    "serde.jsonplus.JsonPlusSerializer.__init__._custom_unpack_ext_hook",
)
_TRANSCRIPT_CLASSES = ("_Transcript", "_TranscriptEntry", "_TranscriptRef", "_TranscriptWrite")
_MODEL_SLOTS = ("__pydantic_extra__", "__pydantic_fields_set__", "__pydantic_private__")

RELEASE.check(PARTS | _READ)
if RELEASE.is_at_least("1.3"):
    RELEASE.check({"langgraph.types._interrupt_id": "ns answered"})
CHECKPOINT.check({f"langgraph.checkpoint.{path}": "" for path in _CHECKPOINT_PARTS})
if CHECKPOINT.is_at_least("4.4"):
    CHECKPOINT.check(
        {f"langgraph.checkpoint.serde.types.{name}": "" for name in _TRANSCRIPT_CLASSES}
    )
PYDANTIC.check({f"pydantic.BaseModel.{name}": "" for name in _MODEL_SLOTS})

# Transcripts have no public classes. These are None before langgraph-checkpoint 4.4.
TranscriptWrite: Any = getattr(types, "_TranscriptWrite", None)
TranscriptRef: Any = getattr(types, "_TranscriptRef", None)

# Returns the id of a question from its task's namespace, and the number of earlier answers. It is
# None in the releases that give all questions of a task the same id.
question_id: Any = getattr(langgraph.types, "_interrupt_id", None)

# The public model_extra would run Python code for each message.
extra_of = operator.attrgetter("__pydantic_extra__")

_awaiting: contextvars.ContextVar[tuple[FrameType, ...]] = contextvars.ContextVar(
    "hawserdb callers", default=()
)


@functools.cache
def check_release() -> None:
    """Raise ImportError if LangGraph lacks the functions that this module searches for.

    Without them, takeover would silently fail.
    """
    RELEASE.check(PARTS)


def _callers() -> tuple[FrameType, ...]:
    frames, frame = list[FrameType](), inspect.currentframe()
    while frame and (frame := frame.f_back) and len(frames) < DEPTH:
        frames.append(frame)
    return _awaiting.get() or tuple(frames)


def _find(module: str, *functions: str) -> FrameType | None:
    return next(
        (
            f
            for f in _callers()
            if f.f_code.co_name in functions and f.f_globals.get("__name__") == module
        ),
        None,
    )


class Loop:
    """The parts of LangGraph's loop that the saver uses.

    ``frame`` belongs to the generator of ``stream`` or ``astream``.
    """

    def __init__(self, loop: Any, frame: FrameType | None) -> None:
        self._loop, self._frame = loop, frame
        names = frame.f_locals if frame else {}
        self.output: object = names.get("stream")
        """The queue of the events that the graph has not yet yielded."""
        self._queue: Any = getattr(self.output, "_queue", ())
        self.manager: BaseRunManager = loop.manager
        self.input: object = getattr(loop, "input", None)
        self.name: str | None = getattr(names.get("self"), "name", None)
        """The name of the graph."""
        self.triggers: Container[str] = getattr(loop, "trigger_to_nodes", ())
        """The channels whose updates start nodes."""
        self.nodes: Container[str] = loop.nodes
        self.channels: Mapping[str, object] = loop.specs
        self.config: Any = loop.config
        self.ref: Callable[[], Any] = weakref.ref(loop)
        self._overrides = [when for when in ("before", "after") if names.get("interrupt_" + when)]
        self._graph_config: Mapping[str, Any] = getattr(names.get("self"), "config", None) or {}

    @property
    def tags(self) -> list[str]:
        """The run's tags, without those that the graph adds to every run."""
        return [
            tag
            for tag in self.config.get("tags", ())
            if tag not in self._graph_config.get("tags", ())
        ]

    def has_default(self, section: str, key: str) -> bool:
        """Report whether ``with_config`` has set a key of ``configurable`` or ``metadata``."""
        return key in (self._graph_config.get(section) or {})

    def uses_default(self, section: str, key: str) -> bool:
        """Report whether the run's value for a key is the graph's value from ``with_config``."""
        if not self.has_default(section, key):
            return False
        value, default = self.config[section].get(key), self._graph_config[section][key]
        return value is default or (type(value) is type(default) is str and value == default)

    @property
    def context(self) -> object:
        """The run's context, or None."""
        return getattr(self.config["configurable"].get(RUNTIME), "context", None)

    @context.setter
    def context(self, context: object) -> None:
        self.configure(RUNTIME, self.config["configurable"][RUNTIME].override(context=context))

    @property
    def parents(self) -> Mapping[str, str]:
        """The checkpoints of the graphs that enclose a subgraph, by namespace."""
        return dict(self.config["configurable"].get("checkpoint_map", {}))

    @property
    def is_resuming(self) -> bool:
        """Whether the graph ignores its input, and continues from its checkpoint."""
        return bool(self.config["configurable"].get(RESUMING, self.input is None))

    def configure(self, key: str, value: object, section: str = "configurable") -> None:
        """Set a value in the config that the graph's nodes and saves receive."""
        self.config[section][key] = self._loop.checkpoint_config[section][key] = value

    def add_handlers(self, *handlers: BaseCallbackHandler, inherited: bool) -> None:
        """Add callbacks to the run, which has already started.

        Only its tasks and their calls get the ``inherited`` ones.
        """
        if inherited:
            self.manager.inheritable_handlers = [*self.manager.inheritable_handlers, *handlers]
        else:
            self.manager.handlers = [*self.manager.handlers, *handlers]

    def take_input(self) -> None:
        """Make a subgraph apply its input, although its parent resumes."""
        self.config["configurable"].pop(RESUMING, None)

    def breakpoints(self, when: str) -> list[str]:
        """Return the nodes "before" or "after" which the graph stops, or ["*"] for all nodes."""
        names = getattr(self._loop, "interrupt_" + when)
        return (
            ["*"]
            if names == "*"
            else [name for name in self._loop.nodes if name in names]
            if names
            else []
        )

    def overrides_breakpoints(self, when: str) -> bool:
        """Report whether the call has replaced the compiled "before" or "after" breakpoints."""
        return when in self._overrides

    def set_breakpoints(self, when: str, names: Sequence[str]) -> None:
        """Replace the breakpoints "before" or "after" nodes."""
        setattr(self._loop, "interrupt_" + when, "*" if "*" in names else names)

    def continue_unapproved(
        self, checkpoint: Checkpoint, *, last_step: int | None, stops: bool
    ) -> None:
        """Make the graph check its breakpoints at its first checkpoint.

        A graph that has just saved that checkpoint does the same. ``last_step`` replaces the step
        at which the graph reaches its recursion limit. ``stops`` means that the checkpoint follows
        a node in ``interrupt_after``.
        """
        loop, seen = self._loop, dict(checkpoint["versions_seen"].get(INTERRUPT, {}))

        def tick() -> Any:
            del loop.tick
            # LangGraph has approved the breakpoints by raising these versions.
            loop.checkpoint["versions_seen"][INTERRUPT] = seen
            loop.stop = loop.stop if last_step is None else last_step
            if stops:
                loop.status = "interrupt_after"
                raise GraphInterrupt
            return loop.tick()

        loop.tick = tick

    def withhold_used_answers(self, counts: dict[str, int]) -> None:
        """Keep tasks from receiving an answer again. ``counts`` has their numbers of saved answers.

        LangGraph passes the answer to a task's first question to its next question too. The ids of
        those questions depend on the task's name, which is unknown until the task is planned.
        """
        answers, ref = self.config["configurable"][RESUME_MAP], self.ref

        def withhold(task: Any) -> None:
            count = counts.pop(task.id, 0)
            if not count:
                return
            where = task.config["configurable"]
            answers.pop(question_id(where["checkpoint_ns"], 0), None)
            if question_id(where["checkpoint_ns"], count) not in answers:
                del where[SCRATCHPAD].resume[count:]

        def tick(proceed: Callable[[], bool]) -> bool:
            has_step = proceed()
            for task in ref().tasks.values() if has_step else ():
                withhold(task)
            return has_step

        LoopHook(self._loop, "tick", tick)
        on_call(self._loop, lambda _, task: withhold(task))

    @property
    def is_done(self) -> bool:
        """Whether the graph has no work left."""
        return getattr(self._loop, "status", "") == "done"

    @property
    def is_draining(self) -> bool:
        """Whether the run's ``RunControl`` has been asked to drain."""
        control = getattr(self.config["configurable"].get(RUNTIME), "control", None)
        return bool(control and control.drain_requested)

    def unread_position(self) -> object:
        """Return None unless the stream waits for its reader.

        Otherwise return a value that changes when the stream is read.
        """
        frame = self._frame
        if not frame or frame.f_back:  # only a running generator has a caller
            return None
        line = frame.f_lineno
        if not linecache.getline(frame.f_code.co_filename, line).lstrip().startswith("yield"):
            # The generator is suspended at an await.
            return None
        try:
            first = id(self._queue[0])
        except IndexError:
            first = 0
        return line, getattr(self._loop, "step", 0), first


class LoopHook:
    """Replaces a method of one loop.

    LangGraph needs a bound method, and the saver needs the loop to be freed at once.
    """

    def __init__(self, loop: Any, name: str, function: Callable[..., Any]) -> None:
        self._loop = weakref.ref(loop)
        self._name = name
        self._function = function
        self._earlier = vars(loop).get(name)  # the hook that this one wraps
        setattr(loop, name, self._call)

    def _call(self, *args: Any, **options: Any) -> Any:
        loop = self._loop()
        proceed = self._earlier or functools.partial(getattr(type(loop), self._name), loop)
        return self._function(functools.partial(proceed, **options), *args)


def on_call(loop: Any, examine: Callable[[Any, Any], None]) -> None:
    """Before a ``@task`` function starts, pass its caller's task and its own to ``examine``."""

    def accepted(caller: Any, task: Any) -> Any:
        if task:
            examine(caller, task)
        return task

    def accept(proceed: Callable[..., Any], caller: Any, *args: Any) -> Any:
        return accepted(caller, proceed(caller, *args))

    async def aaccept(proceed: Callable[..., Any], caller: Any, *args: Any) -> Any:
        return accepted(caller, await proceed(caller, *args))

    if hasattr(loop, "aaccept_push"):
        LoopHook(loop, "aaccept_push", aaccept)
    else:
        LoopHook(loop, "accept_push", accept)


class Progress:
    """Observes the steps of a graph.

    The graph's config contains this object, so it refers to the loop weakly.
    """

    def __init__(self, loop: Loop) -> None:
        self.ref = loop.ref
        self.stops_after: int | None = None
        """The step after which the graph stops at a breakpoint.

        It is set before LangGraph saves that step's checkpoint.
        """
        self._ended_tasks: list[str] = []  # the tasks of the last step that has ended
        self.ref().after_tick = self._after_tick

    def _after_tick(self) -> None:
        loop = self.ref()
        names, self._ended_tasks = loop.interrupt_after or (), [*loop.tasks]
        for task in loop.tasks.values():
            tags = (task.config or {}).get("tags", ())
            has_breakpoint = TAG_HIDDEN not in tags if names == "*" else task.name in names
            if has_breakpoint:
                self.stops_after = loop.step
        type(loop).after_tick(loop)

    def on_submit(self, observe: Callable[[str, str, Sequence[tuple[str, Any]]], None]) -> None:
        """Call ``observe`` before the graph passes writes to the background, to be saved.

        The arguments are the id of the checkpoint, the id of the task, and the writes.
        """
        ref = self.ref

        def put_writes(proceed: Callable[..., None], task: str, writes: Any) -> None:
            if writes and ref().durability != "exit":
                observe(ref().checkpoint["id"], task, writes)
            proceed(task, writes)

        LoopHook(ref(), "put_writes", put_writes)

    def ends_step(self, task: str, channels: Iterable[str]) -> bool:
        """Report whether a task is the only one of its step, and has succeeded.

        LangGraph then saves a checkpoint next. The result is false if LangGraph first waits for the
        task's writes, as it does for delta channels.
        """
        loop = self.ref()
        if getattr(loop, "durability", "exit") == "exit":
            return False
        is_only_task = [task] in ([*getattr(loop, "tasks", ())], self._ended_tasks)
        if not is_only_task:
            return False
        return not any(
            name in WRITES_IDX_MAP or isinstance(loop.specs.get(name), DeltaChannel)
            for name in channels
        )

    @property
    def last_step(self) -> int:
        """The step after which the graph exceeds its recursion limit."""
        return getattr(self.ref(), "stop", 0)


def tasks_after(loop: Any, id: str) -> set[str] | None:  # noqa: A002
    """Return the ids of the tasks after a checkpoint, or None if LangGraph's loop is elsewhere."""
    return (
        set(getattr(loop, "tasks", ())) if getattr(loop, "checkpoint", {}).get("id") == id else None
    )


def starting_run() -> Loop | None:
    """Return the loop of the run that reads its first checkpoint by this call, or else None."""
    frame = _find("langgraph.pregel._loop", "__enter__", "__aenter__")
    loop = frame and frame.f_locals.get("self")
    if hasattr(loop, "checkpoint") or not getattr(loop, "manager", None):
        return None
    return Loop(loop, _find("langgraph.pregel.main", "stream", "astream"))


def updated_channels() -> Mapping[str, object] | None:
    """Return the channels of the graph whose ``update_state`` makes this call, or else None."""
    frame = _find("langgraph.pregel.main", "bulk_update_state", "abulk_update_state")
    return frame.f_locals["self"].channels if frame else None


def is_walking() -> bool:
    """Report whether LangGraph walks over the parents of a checkpoint to rebuild delta channels."""
    return bool(
        _find(
            "langgraph.checkpoint.base", "get_delta_channel_history", "aget_delta_channel_history"
        )
    )


async def read(function: Callable[..., T], *args: Any) -> T:
    """Await a read on another thread, and pass the current call stack to that thread."""
    token = _awaiting.set(_callers())
    try:
        return await _call(function, *args)
    finally:
        _awaiting.reset(token)


def empty_channel(spec: BaseChannel[Any, Any, Any]) -> BaseChannel[Any, Any, Any]:
    """Return a channel without a value.

    LangGraph does not export its marker for a missing value.
    """
    channel: BaseChannel[Any, Any, Any] = spec.from_checkpoint(MISSING)
    return channel


def new_transcript(id: str, entries: Iterable[tuple[int, str, Any]]) -> object:  # noqa: A002
    """Return a whole transcript.

    Each entry has its position, the id of its message, and its value.
    """
    return types._Transcript(
        id, [types._TranscriptEntry(*entry) for entry in entries], has_later_entries=False
    )


def postgres_cursor(saver: Any) -> contextlib.AbstractContextManager[Any]:
    """Return a cursor of a ``PostgresSaver``.

    No public method takes the saver's lock, and a connection from its pool.
    """
    _check_postgres()
    cursor: contextlib.AbstractContextManager[Any] = saver._cursor()
    return cursor


@functools.cache
def _check_postgres() -> None:
    POSTGRES.check({"langgraph.checkpoint.postgres.PostgresSaver._cursor": ""})


def raw_serializer() -> JsonPlusSerializer:
    """Return a serializer that keeps objects as their stored bytes, and so needs no classes."""
    return JsonPlusSerializer(__unpack_ext_hook__=ormsgpack.Ext)


def is_standard(serde: SerializerProtocol) -> bool:
    """Report whether a serializer is LangGraph's own.

    Its allowlists and its pickle fallback do not affect cached messages.
    """
    return type(serde) is JsonPlusSerializer and not getattr(serde, "_custom_unpack_ext_hook", True)


def new_messages(
    classes: Iterable[type[BaseMessage]], fields: list[dict[str, Any]], extras: list[object]
) -> list[Any]:
    """Create messages as Pydantic's ``model_construct`` does, which is too slow for long lists.

    The long loops run in C. The garbage collector runs only between bytecodes,
    so they cause few collections. Many collections would move the messages to the oldest
    generation, whose collections scan the whole heap.
    """
    messages: list[Any] = [*map(object.__new__, classes)]
    attributes: dict[str, Iterable[object]] = {
        "__dict__": fields,
        "__pydantic_extra__": extras,
        "__pydantic_fields_set__": map(set, fields),
        "__pydantic_private__": repeat(None),
    }
    for name, values in attributes.items():
        collections.deque(map(object.__setattr__, messages, repeat(name), values), maxlen=0)
    for message in compress(messages, extras):
        message.__pydantic_fields_set__.update(extra_of(message))
    return messages


def is_plain_message(message: BaseMessage) -> bool:
    """Report whether :func:`new_messages` restores all state of a message from its fields."""
    return (
        message.__pydantic_fields_set__ == {*vars(message), *(extra_of(message) or ())}
        and message.__pydantic_private__ is None
    )
