# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of LangGraph, its SDK and langchain-core.

They have no public API for a server.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import os
import types
import uuid
from collections.abc import Callable, Generator, Iterator, Mapping
from typing import Any

from ..._adapters.compat import LANGCHAIN_CORE
from ..._adapters.release import Release
from ..compat import MISSING, RUNTIME

LANGGRAPH = Release("LangGraph", "langgraph", "1.3.7", oldest="1.2.21")
SDK = Release("LangGraph's SDK", "langgraph-sdk", "0.4.17", oldest="0.4.10")

# A key in a factory's config. Factories that were written for LangGraph's server read it.
IS_RUN = "__is_for_execution__"
NO_WRITES = "__no_writes__"  # a channel whose value LangGraph saves, and otherwise ignores
PUT_CHECKPOINT = "_put_checkpoint"  # the method with which a loop creates and saves a checkpoint
# The delta channels that a loop's next saved checkpoint contains in full.
SNAPSHOTS = "_delta_channels_forced_snapshot"
# Deep Agents reads the values of this channel from its backend again.
UNTRACKED_CACHES = {"_blob_payloads"}
# The channels that start the nodes of a StateGraph are "branch:to:NODE" and "join:A+B:NODE".
BRANCH, JOIN = "branch:to:", "join:"
PULL, PUSH = "__pregel_pull", "__pregel_push"  # begin the path of an edge's task, and of a Send's
HANDLER = "node_error_handler"  # is part of the path and the id of an error handler's task
# The node of an error handler is "__error_handler__NODE", or the default handler of its graph.
OWN_HANDLER, DEFAULT_HANDLER = "__error_handler__", "__default_error_handler__"
RETURN = "__return__"  # the channel of the result of a @task function
SEND = "__pregel_send"  # in a task's config, the function that collects the task's writes

LANGGRAPH.refuse_newer()

_LOOP, _NODE = "langgraph.pregel._loop.PregelLoop", "langgraph.pregel._read.PregelNode"
_LANGGRAPH_PARTS = {
    **{
        f"{_LOOP}.{name}": ""
        for name in ("channels", "output_keys", "tasks", "tick.control", SNAPSHOTS)
    },
    **{
        f"{_LOOP}.{name}": ""
        for name in (PUT_CHECKPOINT, "checkpoint_metadata", "updated_channels")
    },
    "langgraph._internal._constants.NO_WRITES": "=" + NO_WRITES,
    **{f"{_NODE}.{name}": "" for name in ("bound", "channels", "copy", "mapper", "subgraphs")},
    f"{_NODE}.triggers": "",
    "langgraph._internal._constants.PULL": "=" + PULL,
    "langgraph._internal._constants.PUSH": "=" + PUSH,
    "langgraph._internal._constants.RETURN": "=" + RETURN,
    "langgraph._internal._constants.CONFIG_KEY_SEND": "=" + SEND,
    "langgraph.graph.state._DEFAULT_ERROR_HANDLER_NODE": "=" + DEFAULT_HANDLER,
    "langgraph._internal._queue.AsyncQueue._put": "",
    "langgraph._internal._queue.AsyncQueue.wait": "",
    "langgraph.graph.state._CHANNEL_BRANCH_TO": "=" + BRANCH + "{}",
    "langgraph.pregel._algo._xxhash_str": "namespace",
    "langgraph.pregel._algo.task_path_str": "",
    "langgraph.pregel.main.Pregel.astream._put_checkpoint_fut": "",
    "langgraph.pregel.main.Pregel.__init__._serde_allowlist": "",
    "langgraph.pregel._runner.arun_with_retry": "task",
    "langgraph.pregel._runner.run_with_retry": "task",
    "langgraph.types.PregelExecutableTask.proc": "",
    "langgraph.types._interrupt_id": "ns answered",
}

with LANGGRAPH.checked(_LANGGRAPH_PARTS):
    from langgraph.checkpoint.serde.types import RESUME
    from langgraph.pregel import Pregel, _runner
    from langgraph.pregel._algo import _xxhash_str
    from langgraph.pregel._algo import task_path_str as task_path_str
    from langgraph.pregel._loop import PregelLoop
    from langgraph.runtime import RunControl, Runtime
    from langgraph.store.base import BaseStore
    from langgraph.stream import StreamChannel as StreamChannel
    from langgraph.stream import StreamTransformer as StreamTransformer
    from langgraph.types import _interrupt_id

with LANGCHAIN_CORE.checked({}):
    from langchain_core.language_models._compat_bridge import message_to_events as message_to_events
    from langchain_core.messages import AIMessageChunk
    from langchain_core.runnables.config import var_child_runnable_config

_SDK_PARTS = (
    "langgraph_sdk.Auth._authenticate_handler",
    "langgraph_sdk.Auth._global_handlers",
    "langgraph_sdk.Auth._handlers",
    "langgraph_sdk._async.client._registered_transports",
    "langgraph_sdk._async.client.get_client.__LANGGRAPH_DEFER_LOOPBACK_TRANSPORT",
)

with SDK.checked(dict.fromkeys(_SDK_PARTS, "")):
    from langgraph_sdk import Auth
    from langgraph_sdk._async import client as _client
    from langgraph_sdk.runtime import _ExecutionRuntime, _ReadRuntime


def connect_local_clients(app: object) -> None:
    """Make each later ``get_client()`` without a URL call an ASGI application."""
    os.environ["__LANGGRAPH_DEFER_LOOPBACK_TRANSPORT"] = "true"
    vars(_client)["_registered_transports"] = types.SimpleNamespace(
        append=lambda transport: setattr(transport, "app", app)
    )


def authenticator_of(auth: Auth) -> Any:
    """Return the function of ``@auth.authenticate``, or None."""
    return auth._authenticate_handler


def handler_of(auth: Auth, resource: str, action: str) -> Any:
    """Return the most specific function of ``@auth.on``, or None."""
    candidates = [
        auth._handlers.get(key) for key in ((resource, action), (resource, "*"), ("*", action))
    ]
    return next(
        (handlers[-1] for handlers in (*candidates, auth._global_handlers) if handlers), None
    )


def is_general(auth: Auth, resource: str, action: str) -> bool:
    """Report whether an action's handler names no resource, like a plain ``@auth.on``.

    ``@auth.on(actions=...)`` names no resource either.
    """
    has_own = any(auth._handlers.get((resource, each)) for each in (action, "*"))
    return not has_own and handler_of(auth, resource, action) is not None


def has_handlers(auth: Auth) -> bool:
    """Report whether the project has any function of ``@auth.on``."""
    return bool(auth._handlers or auth._global_handlers)


def resources_of(auth: Auth) -> set[str]:
    """Return the resources that have handlers."""
    return {resource for resource, _ in auth._handlers}


def server_runtime(purpose: Any, user: Any, store: BaseStore, context: Any) -> object:
    """Return the ``ServerRuntime`` for a graph factory."""
    if purpose == "threads.create_run":
        return _ExecutionRuntime(access_context=purpose, user=user, store=store, context=context)
    return _ReadRuntime(access_context=purpose, user=user, store=store)


class _AmbientConfig(dict[str, Any]):
    """A config that answers lookups but lists no items.

    A graph therefore inherits nothing from it, and keeps its own store.
    """

    def __init__(self, entries: Mapping[str, Any]) -> None:
        self.entries = entries

    def __bool__(self) -> bool:
        return True

    def __missing__(self, key: str) -> object:
        return self.entries[key]

    def get(self, key: str, default: Any = None, /) -> Any:
        """Return an entry, or ``default``."""
        return self.entries.get(key, default)


@contextlib.contextmanager
def ambient_store(store: BaseStore, given: Mapping[str, Any]) -> Iterator[None]:
    """Make LangGraph's ``get_store()`` and ``get_config()`` work in a block outside of any node."""
    configurable = {**given.get("configurable", {}), RUNTIME: Runtime(store=store)}
    config: Any = _AmbientConfig({**given, "configurable": configurable})
    token = var_child_runnable_config.set(config)
    try:
        yield
    finally:
        var_child_runnable_config.reset(token)


def copy_of(graph: Any, **changes: object) -> Any:
    """Return a changed copy of a graph.

    LangGraph's copy omits the classes that ``compile`` has allowed for deserialization.
    """
    copy = graph.copy(changes)
    copy._serde_allowlist = graph._serde_allowlist
    return copy


class _RootControl(RunControl):
    """Drains one graph."""

    def __init__(self, shared: RunControl | None, must_stop: Callable[[], bool]) -> None:
        super().__init__()
        self.shared, self.must_stop = shared, must_stop

    @property
    def drain_requested(self) -> bool:
        """Whether the graph must stop before its next step."""
        if self.shared and self.shared.drain_requested:  # a node has asked for it
            return True
        return self.must_stop()


def drain_only_root(loop: Any, must_stop: Callable[[], bool]) -> None:
    """Give a root graph its own control.

    Subgraphs inherit the run's control, and raise their drain in the calling node.
    """
    loop.control = _RootControl(loop.control, must_stop)


def task_id_of(checkpoint_id: str, *parts: str) -> str:
    """Return the id that LangGraph derives for a task."""
    return _xxhash_str(uuid.UUID(checkpoint_id).bytes, *parts)


def interrupt_id(namespace: str, answers: int) -> str:
    """Return the id of the question that the task of a namespace asks after a number of answers."""
    return _interrupt_id(namespace, answers)


def next_interrupt_id(loop: Any, task_id: str, answers: int) -> str | None:
    """Return the id of the question that a running task asks after a number of answers.

    Return None for an unknown task.
    """
    task = getattr(loop, "tasks", {}).get(task_id)
    return _interrupt_id(task.config["configurable"]["checkpoint_ns"], answers) if task else None


def on_answer(task: Any, notify: Callable[[str], None]) -> None:
    """Pass the id of a question to ``notify`` whenever ``interrupt`` returns in a task."""
    where = task.config["configurable"]
    send, namespace = where[SEND], where["checkpoint_ns"]

    def send_and_notify(writes: Any) -> None:
        send(writes)
        for channel, answers in writes:
            if channel == RESUME:
                notify(_interrupt_id(namespace, len(answers) - 1))

    where[SEND] = send_and_notify


def function_of(task: Any) -> Any:
    """Return the function that a task executes, or None if it executes another runnable."""
    runnable = getattr(task.proc, "steps", [task.proc])[0]
    function = getattr(runnable, "func", None) or getattr(runnable, "afunc", None)
    return inspect.unwrap(function) if function else None


def without_validation(graph: Any) -> Any:
    """Return a copy of a graph for reading states.

    LangGraph otherwise validates the input of the next nodes at each read.
    """
    if not isinstance(graph, Pregel):
        return graph
    nodes = {
        name: node.copy(
            {"mapper": None, "subgraphs": [without_validation(each) for each in node.subgraphs]}
        )
        for name, node in graph.nodes.items()
    }
    return copy_of(graph, nodes=nodes)


def filter_saved_values(kind: Any, accepts: Callable[[object, object], bool]) -> None:
    """Make the channels of a class load as empty, unless ``accepts(channel, value)`` is true."""
    load = kind.from_checkpoint

    def from_checkpoint(self: object, checkpoint: object) -> Any:
        return load(self, checkpoint if accepts(self, checkpoint) else MISSING)

    kind.from_checkpoint = from_checkpoint


def validate_input(graph: Any, name: str, values: Mapping[str, Any]) -> None:
    """Raise the error that a node's state class has for the values of a graph."""
    node = graph.nodes.get(name)
    if node and node.mapper:
        # No state contains managed values, such as RemainingSteps.
        managed = {key: 1 for key in node.channels if isinstance(graph.channels.get(key), type)}
        node.mapper({**managed, **{key: values[key] for key in node.channels if key in values}})


def subgraph_of(graph: Any, name: str) -> tuple[Any, bool]:
    """Return the local subgraph of a node or None, and whether that subgraph is the node itself."""
    node = graph.nodes.get(name)
    if not node or not node.subgraphs or not isinstance(node.subgraphs[0], Pregel):
        return None, False
    return node.subgraphs[0], node.subgraphs[0] is node.bound


@functools.cache
def wrap_nodes(wrap: Callable[[Any, str, str], Any]) -> None:
    """Make LangGraph call ``wrap(runnable, name, task_id)`` instead of each task's runnable."""
    runner: Any = _runner
    run, arun = runner.run_with_retry, runner.arun_with_retry

    def wrapped(task: Any) -> Any:
        return dataclasses.replace(task, proc=wrap(task.proc, task.name, task.id))

    def run_wrapped(task: Any, *args: Any, **options: Any) -> Any:
        return run(wrapped(task), *args, **options)

    async def arun_wrapped(task: Any, *args: Any, **options: Any) -> Any:
        return await arun(wrapped(task), *args, **options)

    runner.run_with_retry, runner.arun_with_retry = run_wrapped, arun_wrapped


@functools.cache
def guard_tasks(guard: Callable[[Any], contextlib.AbstractContextManager[None]]) -> None:
    """Make LangGraph execute each task, with all its retries, within ``guard(task)``."""
    runner: Any = _runner
    run, arun = runner.run_with_retry, runner.arun_with_retry

    def run_guarded(task: Any, *args: Any, **options: Any) -> Any:
        with guard(task):
            return run(task, *args, **options)

    async def arun_guarded(task: Any, *args: Any, **options: Any) -> Any:
        with guard(task):
            return await arun(task, *args, **options)

    runner.run_with_retry, runner.arun_with_retry = run_guarded, arun_guarded


def gather_tokens(queue: Any, is_wanted: asyncio.Event) -> None:
    """Leave a model's tokens in a graph's output queue while ``is_wanted`` is clear.

    Waking the graph's stream costs more than encoding a token, so several tokens share a wakeup.
    Any other event sets ``is_wanted``. LangGraph also empties the queue whenever a task ends.
    """
    if not isinstance(queue, asyncio.Queue):
        return
    hooked: Any = queue
    put, wait, items = hooked._put, hooked.wait, hooked._queue

    def put_and_wake(item: Any) -> None:
        if _is_token(item):
            namespace, mode, (chunk, metadata) = item
            put((namespace, mode, (_snapshot(chunk), metadata)))
        else:
            put(item)
            is_wanted.set()

    async def wait_until_wanted() -> None:
        await wait()
        if all(map(_is_token, items)):
            await is_wanted.wait()

    hooked._put, hooked.wait = put_and_wake, wait_until_wanted


def _is_token(item: object) -> bool:
    match item:
        case (_, "messages", (AIMessageChunk(), _)):
            return True
    return False


def _snapshot(chunk: AIMessageChunk) -> AIMessageChunk:
    """Copy a token, because its node receives the same object and may change it."""
    copied = chunk.model_copy()
    with contextlib.suppress(RecursionError):  # encoding a cycle fails the run later
        vars(copied).update(copy_containers(vars(chunk)))
    return copied


def copy_containers(value: Any) -> Any:
    """Copy nested lists and dicts. ``deepcopy`` is slower, and fails for some objects."""
    if type(value) is dict:  # a sync node can add a key during the iteration
        return {key: copy_containers(item) for key, item in value.copy().items()}
    if type(value) is list:
        return [copy_containers(item) for item in value]
    return value


class _NoSave:
    """Replaces the save of a graph without a checkpointer.

    With ``durability="sync"``, LangGraph waits for that save.
    """

    def __get__(self, loop: Any, _: object = None) -> _NoSave:
        if loop is None or loop.checkpointer is not None:
            raise AttributeError("_put_checkpoint_fut")
        return self

    def __await__(self) -> Generator[Any]:
        yield from ()

    def result(self) -> None:
        """Return at once."""


def allow_subgraphs_without_checkpoints() -> None:
    """Let a subgraph with ``checkpointer=False`` inherit ``durability="sync"``.

    LangGraph 1.3 fails with that combination.
    """
    PregelLoop._put_checkpoint_fut = _NoSave()  # type: ignore[assignment]
