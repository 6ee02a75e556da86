# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's checkpointer and store, which extend private parts of the adapter."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import datetime
import functools
import itertools
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from typing import Any, NamedTuple

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
)
from langgraph.checkpoint.serde.types import RESUME
from langgraph.types import Command, Send

from ....agent import Agent, Owned
from ....errors import NotFound
from ..._checkpoints.interrupts import ASKS, SERVED
from ..._checkpoints.origin import origins_in
from ..._runs.request import RESUMED_ID, Request, is_storable, without_unstored
from ..._runs.request import is_by_id as is_by_id
from ..._runs.scope import scope_of
from ...compat import NULL_TASK, Loop, starting_run
from ...place import place_of
from ...store import HawserStore
from .._access.local import check_run
from .._common.wire import Json, listed
from ..compat import drain_only_root, gather_tokens, guard_tasks, next_interrupt_id, on_answer
from . import changes
from .calls import Calls
from .changes import GraphChanged
from .delivery import Delivery
from .halt import Halt, without_unwinding
from .last_valid import keep_last_valid
from .loop import GraphSteps, Writes
from .pending import PendingStep, is_trigger
from .steps_saver import StepsSaver
from .stepwise import current_listing
from .targets import Targets
from .untracked import Untracked

# With this in ``configurable``, the input None continues the stored request: it passes no
# breakpoint, and reuses no answer.
CONTINUE = {RESUMED_ID: None}


class ServedRun(NamedTuple):
    """The settings that the saver applies to an attempt's graphs.

    LangGraph has no arguments for them.
    """

    thread_id: str
    """The id of the run's thread."""
    is_stopping: Callable[[], bool]
    """Reports whether a draining process must leave the run to another process."""
    delivery: Delivery
    """The run's answers."""
    on_unused_answer: Callable[[], None]
    """Is called when a task has ignored its answer, before the task's writes are saved."""
    halt: Halt
    """Stops the attempt before its next node."""
    untracked: Untracked
    """Preserves the untracked values for a takeover."""
    targets: Targets
    """Notices a removed node that a task selects."""
    calls: Calls
    """Notices a saved call inside a node that belongs to other code."""
    stops_again: bool
    """Whether the root graph goes back to a breakpoint, and must not pass it."""
    wants_tokens: asyncio.Event
    """Is clear while the root graph may leave tokens in its output queue."""


class SavedAnswers(NamedTuple):
    """The answers that a task has received. ``namespace`` is that of the task's graph."""

    namespace: str
    task_id: str
    answers: Sequence[object]
    checkpoints: Sequence[str]
    """The ids of the checkpoints of the task's graph, and of the graphs that enclose it."""


served_run = contextvars.ContextVar[ServedRun | None]("served_run", default=None)


def _served(config: RunnableConfig) -> ServedRun | None:
    """Return the current attempt, or None for another root graph that a node calls."""
    run, where = served_run.get(), config["configurable"]
    if not run:
        return None
    is_subgraph = bool(where.get("checkpoint_ns"))
    return run if is_subgraph or run.thread_id == where.get("thread_id") else None


def _first_read() -> Loop | None:
    """Return the loop of the graph that reads its first checkpoint by this call, or else None.

    A graph that starts from a named checkpoint also reads the newest one, only to compare the ids.
    """
    loop = starting_run()
    scope = scope_of(loop.config) if loop else None
    has_read = loop and scope and scope.progress.ref() is loop.ref()
    return None if has_read else loop


def _continues(loop: Loop) -> bool:
    """Report whether a graph executes the pending tasks. New input discards them."""
    return loop.is_resuming or isinstance(loop.input, Command)


@contextlib.contextmanager
def _reporting_answers(task: Any) -> Iterator[None]:
    """Report the answers that a task receives to the delivery of its run."""
    run = served_run.get()
    if run and run.delivery.by_id:
        enclosing = set(task.config["configurable"]["checkpoint_map"].values())
        receive = functools.partial(run.delivery.receive, task_id=task.id, checkpoints=enclosing)
        on_answer(task, receive)
    yield


def _follow(run: ServedRun, loop: Loop, namespace: str) -> GraphSteps:
    """Pass the steps of a starting graph to the observers of its run."""
    steps, ref = GraphSteps(loop.ref()), loop.ref

    def examine(task_id: str, writes: Writes) -> Writes:
        next_id = functools.partial(next_interrupt_id, ref(), task_id)
        if run.delivery.is_ignored_by(task_id, writes, next_id):
            run.on_unused_answer()
        return writes

    if run.delivery.by_id:
        guard_tasks(_reporting_answers)
        steps.on_writes(examine)
    run.untracked.follow(steps)
    keep_last_valid(steps)
    run.targets.follow(steps, namespace)
    run.calls.follow(steps, namespace, loop.name or "")
    steps.on_writes(without_unwinding)
    return steps


def _check_first_step(run: ServedRun, steps: GraphSteps, step: PendingStep) -> None:
    """Stop the attempt before any node starts, if a graph cannot continue a stored step."""

    def check(plan_step: Callable[[], bool]) -> bool:
        if missing := changes.missing_parts(step, steps):
            run.halt.stop_graph(GraphChanged(missing))
        has_step = plan_step()
        if replaced := changes.replaced_tasks(step, steps.task_ids):
            run.halt.stop_graph(GraphChanged(replaced))
        return has_step

    steps.on_continue(step.checkpoint["id"], check)


class ServerSaver(StepsSaver):
    """A saver whose crashed runs and open questions only the server continues."""

    _is_served = True

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Return a checkpoint.

        If a graph starts with this call, prepare its drain, its answers and its untracked values.
        """
        run = _served(config)
        loop = _first_read() if run else None
        place = place_of(config)
        if loop and not place.ns:
            self._check_root(loop, config)
        saved = super().get_tuple(config)
        if not run or not loop:
            return saved
        scope = scope_of(loop.config)
        steps = _follow(run, loop, place.ns)
        if not config["configurable"].get("checkpoint_ns"):
            drain_only_root(
                loop.ref(), lambda: run.is_stopping() and not run.untracked.would_lose(steps)
            )
            gather_tokens(loop.output, run.wants_tokens)
            if run.stops_again and saved and scope:
                # This labels the fork, so that a takeover stops at the breakpoint too.
                scope.progress.stops_after = saved.metadata["step"] + 1
                loop.continue_unapproved(saved.checkpoint, last_step=None, stops=True)
        if _continues(loop):
            read = functools.partial(self.step_at, place.thread)
            run.calls.check(steps, place.ns, saved, read)
        if not saved:
            return None
        changes.ignore_removed_channels(saved.checkpoint, loop.channels)
        saved = run.untracked.restore(steps, saved)
        if _continues(loop) and (
            stored := self.steps_through_edits(place.thread, place.ns, saved.checkpoint["id"])
        ):
            _check_first_step(run, steps, stored[0])
            run.targets.restore(place.ns, (step.checkpoint for step in stored))
        if scope and scope.run.has_new_answer:
            return saved  # the console has answered before the server adopted the thread
        writes = run.delivery.pending_writes(saved.checkpoint["id"], saved.pending_writes or ())
        return saved._replace(pending_writes=writes)

    def _check_root(self, loop: Loop, config: RunnableConfig) -> None:
        """Raise GraphChanged if a root graph cannot continue its checkpoint.

        This precedes the first save of the attempt, so the thread stays as it was.
        """
        nodes = loop.ref().nodes
        if isinstance(loop.input, Command):
            targets = listed(loop.input.goto)
            names = (each.node if isinstance(each, Send) else each for each in targets)
            if missing := changes.missing_nodes(names, nodes):
                raise GraphChanged(missing)
        place, named = place_of(config), config["configurable"].get("checkpoint_id")
        record = self._log(place).read(named) if _continues(loop) else None
        if not record:
            return
        step = self._step("", record)
        missing = changes.missing_parts(step, GraphSteps(loop.ref()), keeps_results=not named)
        if not named:  # otherwise the subgraphs begin again
            read = functools.partial(self.step_at, place.thread)
            missing += changes.missing_in_subgraphs(step, nodes, read)
        if RESUMED_ID in config["configurable"] and record.request:
            for stops in Request.load(self.serde, record).breakpoints.values():
                missing += changes.missing_nodes(set(stops) - {"*"}, nodes)
        if missing:
            raise GraphChanged(missing)

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,  # noqa: A002
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        """Yield checkpoints, newest first.

        In a run from a named checkpoint, a subgraph starts with this call instead of ``get_tuple``.
        It finds only checkpoints of earlier runs, so it has no answers or values to restore.
        """
        run = _served(config) if config and before else None
        loop = _first_read() if run else None
        if config and run and loop:
            _follow(run, loop, place_of(config).ns)
        return super().list(config, filter=filter, before=before, limit=limit)

    def alist(
        self, config: RunnableConfig | None, **options: Any
    ) -> AsyncIterator[CheckpointTuple]:
        """Yield checkpoints, or only the next checkpoint of a history that is read stepwise."""
        if listing := current_listing.get():
            return listing.advance(self.list(config, **options))
        return super().alist(config, **options)

    def _put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
        **options: Any,
    ) -> Any:
        if run := _served(config):
            checkpoint = run.untracked.marked(checkpoint, metadata)
            checkpoint = run.targets.marked(place_of(config).ns, checkpoint)
            checkpoint = run.calls.marked(place_of(config).ns, checkpoint)
        # The trigger of a removed node keeps its version. If it also kept its parent's value, the
        # discarded node would run after a rollback of the deploy.
        cleared = {
            name: version
            for name, version in checkpoint["channel_versions"].items()
            if is_trigger(name) and name not in checkpoint["channel_values"]
        }
        changed = {**cleared, **new_versions}
        return super()._put(without_unstored(config), checkpoint, metadata, changed, **options)

    def has_answer_without_id(self, thread_id: str) -> bool:
        """Report whether a thread's newest checkpoint has an answer that names no interrupt."""
        record = self._logs[self.agent(thread_id).name].read(None)
        return any(
            (write.task, write.channel) == (NULL_TASK, RESUME)
            for write in (record.writes if record else ())
        )

    def answers_since(self, thread_id: str, checkpoint_id: str) -> Sequence[SavedAnswers]:
        """Return the answers that tasks have saved at a checkpoint or later, in any subgraph."""
        since = itertools.takewhile(
            lambda saved: saved.config["configurable"]["checkpoint_id"] >= checkpoint_id,
            self.list({"configurable": {"thread_id": thread_id}}),
        )
        return [
            SavedAnswers(
                saved.config["configurable"].get("checkpoint_ns", ""),
                task_id,
                value,
                [saved.checkpoint["id"], *saved.metadata.get("parents", {}).values()],
            )
            for saved in since
            for task_id, channel, value in saved.pending_writes or ()
            if task_id != NULL_TASK and channel == RESUME
        ]

    def last_change(self, thread_id: str) -> datetime.datetime:
        """Return the time of the last save of a thread or its subgraphs, for :meth:`roll_back`."""
        times = (
            info.version.created_at
            for info in self.hawser.agents(self.agent(thread_id).name)
            if info.version
        )
        return max(times, default=datetime.datetime.min.replace(tzinfo=datetime.UTC))

    def origins(self, thread_id: str) -> Sequence[str]:
        """Return the ids of the server's threads that have saved a thread's checkpoints."""
        try:
            version = self.hawser.agent(self.agent(thread_id).name).show().version
        except NotFound:
            return []
        return origins_in(version.tags if version else ())

    def adopt(self, own: Owned) -> None:
        """Reserve the open question of another saver's thread for the server."""
        version = own.show().version
        if version and ASKS in version.labels:
            labels = {**version.labels, SERVED: "true"}
            own._save_encoded(own.load(as_=bytes), version.content_type, labels=labels)

    def without_secrets(self, config: Json) -> Json:
        """Return a run's config without the entries that checkpoints omit."""
        return config | {
            section: {
                key: value
                for key, value in config.get(section, {}).items()
                if is_storable(self.serde, key, value)
            }
            for section in ("configurable", "metadata")
        }

    def position(self, thread_id: str) -> tuple[str, str]:
        """Return the id of the run whose input the thread has last stored, and a checkpoint id.

        That checkpoint is the newest one of the root graph and all subgraphs.
        """
        name = self.agent(thread_id).name
        record = self._logs[name].read(None)
        config = Request.load(self.serde, record).config if record and record.request else {}
        ids = (
            agent.version.labels.get("checkpoint", "")
            for agent in self.hawser.agents(name)
            if agent.version
        )
        return config.get("configurable", {}).get("run_id", ""), max(ids, default="")

    def newest(self, thread_id: str) -> str:
        """Return the id of the newest checkpoint that this process knows. This sends no request."""
        return self._logs[self.agent(thread_id).name].newest

    def roll_back(self, own: Owned, moment: datetime.datetime) -> bool:
        """Restore a thread and its subgraphs to their versions at a time of the cluster's clock.

        Change nothing and return False if retention has removed one of those versions.
        """
        targets: dict[str, int] = {}
        for info in self.hawser.agents(own.name):
            if info.version and info.version.created_at > moment:
                number = _number_at(self.hawser.agent(info.name), moment)
                if number is None:
                    return False
                targets[info.name] = number
        for name, number in reversed(targets.items()):
            agent = own if name == own.name else self.hawser.agent(name)
            agent.load(as_=bytes)
            own.check()
            if number:
                agent.rollback(number)
            else:
                agent.delete()
        return True


def _number_at(agent: Agent, moment: datetime.datetime) -> int | None:
    """Return the version that an agent's first save after a moment has replaced.

    Return 0 if that save has created the agent, and None if retention has left a gap there.
    """
    parent = None
    for version in agent.versions():
        if version.created_at <= moment:
            is_newest_then = version.number == parent or version.created_at == moment
            return version.number if is_newest_then and version.state == "live" else None
        parent = version.parent
    return 0 if parent == 0 else None


class ServerStore(HawserStore):
    """A store that rejects the writes of a run that this process has lost."""

    def _check_write(self) -> None:
        check_run.get()()

    def _timestamp(self) -> str:
        seconds = cluster_clock(self.hawser)()
        return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()


def cluster_clock(hawser: Any) -> Callable[[], float]:
    """Return a function that estimates the cluster's time in seconds since 1970.

    Each claim corrects the estimate.
    """
    clock: Callable[[], float] = hawser._clock
    return clock
