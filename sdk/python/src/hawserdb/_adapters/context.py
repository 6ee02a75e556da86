# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records the changes that steps make to an agent's context, and reapplies them on replay.

Parallel steps share one object, so a change cannot always be attributed to one step. Each object
therefore has one chain of changes. A step that ends saves all changes since the last saved one with
its outcome, and a replay applies the chain in order.

A step's attachment maps the name of each object to "last", the id of the newest change, and its own
"changes". A change has:

    id, after     its id, and the id of the previous change
    patch         see _patch
    error         instead of a patch, what could not be recorded
    authors       the steps that may have made it
    repeated      the tool and the location, if the change may repeat one that an interrupted
                  attempt has made
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import secrets
import threading
import time
import types
from collections.abc import Awaitable, Callable, Generator, Iterator, Mapping, Sequence
from typing import Any

from .._base.errors import Invalid
from .._codec import patch as _patch
from .._codec.snapshot import SCALARS, Reader, Snapshot, application_packages
from .._codec.values import Values, printable
from .._engine import kinds
from .._engine.operation import AgentStep
from ..durable import AsyncRun, Run
from ..durable._driver.policy import Policy
from ..durable._journal.journal import untagged

# The first run format that ignores instructions and stops at a change that cannot be recorded.
FORMAT = 3
# Seconds that a step may spend on snapshots that distinguish its changes from those of parallel
# steps.
ATTRIBUTION_BUDGET = 0.1
# Event loop iterations in which a framework calls its hooks for a step that has returned.
SETTLE_ITERATIONS = 20
# Seconds that a cancelled caller waits for its call to end, so that the changes are reverted first.
CANCEL_TIMEOUT = 1.0
DEFAULT_POLICY = Policy()

Change = dict[str, Any]


def ignores_instructions(run: Run) -> bool:
    """Report whether the arguments of a model's step exclude instructions.

    Runs of formats 1 and 2 include them.
    """
    return run._execution.journal.format >= FORMAT


class _Contexts:
    """The tracked objects of one execution, and the recorded changes of earlier executions."""

    def __init__(
        self, records: Mapping[str, Mapping[str, Any]], detached: Sequence[Mapping[str, Any]]
    ) -> None:
        self.lock = threading.RLock()
        self.trackers: dict[int, _Tracker] = {}
        self.values = Values(keep_subclasses=True)
        # Done when the step that ended last has returned.
        self.saving: concurrent.futures.Future[None] | None = None
        self.outer_steps = {record["in"] for record in records.values() if "in" in record}
        parts = [
            part for record in records.values() for part in record.get("attached", {}).values()
        ]
        self.recorded: dict[str, Change] = {
            change["id"]: change for part in parts for change in part.get("changes", ())
        }
        # A step that runs again loses its attachment. The changes in it remain if other steps have
        # built on them.
        lost = {
            change["id"]: change
            for attached in detached
            for part in attached.values()
            for change in part["changes"]
        }
        for needed in [part["last"] for part in parts] + [
            change["after"] for change in self.recorded.values()
        ]:
            while needed in lost:
                self.recorded[needed] = lost.pop(needed)
                needed = self.recorded[needed]["after"]
        self.successors = {
            change["after"]: change["id"] for change in self.recorded.values() if change["after"]
        }
        self.applied: set[str] = set()


@dataclasses.dataclass(eq=False)
class _Attempt:
    """The latest attempt of a step, as one tracker sees it."""

    key: str
    label: str
    earlier: set[str]  # fingerprints of the changes that interrupted attempts may have made
    start: str  # the id of the last change before the first attempt
    is_alone: bool


class _Tracker:
    """The chain of changes to one object. Callers hold the lock of the contexts."""

    def __init__(self, contexts: _Contexts, root: Any, reader: Reader) -> None:
        self._contexts, self.root, self._reader = contexts, root, reader
        self.last = ""
        self.attempts: dict[TrackedStep, _Attempt] = {}
        # The object after the last change; None while no step runs.
        self._baseline: Snapshot | None = None
        self._observed: Snapshot | None = None
        self._authors: set[_Attempt] = set()
        self._unsaved: list[Change] = []
        self._fingerprints: dict[str, set[str]] = {}  # by author

    def begin(self, step: TrackedStep, key: str) -> None:
        """Start an attempt.

        The changes of a failed attempt are reverted, unless other steps may depend on them.
        """
        failed = self.attempts.get(step)
        if failed and not self.revert(step):
            self.flush()
        elif self.attempts:
            self.observe(None)
        else:
            self.rebase()
        earlier = set(self._fingerprints.get(key, ()))
        self.attempts[step] = _Attempt(
            key, step.label, earlier, failed.start if failed else self.last, True
        )
        for attempt in self.attempts.values():
            attempt.is_alone = len(self.attempts) == 1

    def revert(self, step: TrackedStep) -> bool:
        """Revert an attempt's changes unless another step overlapped it; report whether it did."""
        is_alone = self.attempts[step].is_alone
        if is_alone and self._baseline:
            self._baseline.revert()
            self.rebase()
        return is_alone

    def rebase(self) -> None:
        """Accept the current contents as unchanged."""
        self._baseline = self._observed = Snapshot(self.root, self._reader)
        self._authors.clear()

    def observe(self, author: TrackedStep | None) -> None:
        """Attribute the changes since the last observation to one step, or to all running steps."""
        snapshot = Snapshot(self.root, self._reader)
        if self._observed and any(self._observed.changed(snapshot)):
            self._authors.update([self.attempts[author]] if author else self.attempts.values())
        self._observed = snapshot

    def flush(self) -> None:
        """Add the changes since the baseline to the chain."""
        self.observe(None)
        baseline, current, authors = self._baseline, self._observed, self._authors
        self._baseline, self._authors = current, set()
        if not (baseline and current and authors):
            return
        change: Change = {
            "id": secrets.token_hex(6),
            "after": self.last,
            "authors": sorted(author.key for author in authors),
        }
        try:
            change["patch"] = _patch.diff(baseline, current, self._contexts.values)
        except Exception as error:  # including errors from the application's __eq__ or __hash__
            reason = (
                str(error)
                if isinstance(error, _patch.Unrecordable)
                else f" ({type(error).__name__})"
            )
            change["error"] = [
                " or ".join(sorted({author.label for author in authors})),
                printable(reason),
            ]
        if change.get("patch") == []:
            return
        for fingerprint, location in _patch.cumulative_changes(change.get("patch", [])):
            for author in authors:
                if fingerprint in author.earlier:
                    change["repeated"] = [author.label, printable(location)]
        self._unsaved.append(change)
        self._note(change)

    def commit(self, step: TrackedStep) -> dict[str, Any] | None:
        """End a step, and return its part of the attachment."""
        self.flush()
        changes, self._unsaved = self._unsaved, []
        start = self.attempts[step].start
        self.leave(step)
        return {"last": self.last, "changes": changes} if changes or self.last != start else None

    def leave(self, step: TrackedStep) -> None:
        """Forget a step."""
        self.attempts.pop(step, None)
        if not self.attempts:
            self._baseline = self._observed = None

    def missing(self, last: str) -> list[Change]:
        """Return the recorded changes up to an id that the object lacks, oldest first."""
        changes = []
        while last not in self._contexts.applied and (change := self._contexts.recorded.get(last)):
            changes.append(change)
            last = change["after"]
        return changes[::-1]

    def newest(self) -> str:
        """Return the id at the end of the recorded chain."""
        last = self.last
        while last in self._contexts.successors:
            last = self._contexts.successors[last]
        return last

    def apply(self, change: Change, *, skip: bool) -> None:
        """Apply a recorded change. Raise Invalid if the object does not fit it."""
        self._note(change)
        if not skip:
            _patch.apply(self.root, change.get("patch", []), self._reader, self._contexts.values)
        if self.attempts:
            # An outer step runs again, and the change contains what that step has done up to here.
            self.rebase()
            for attempt in self.attempts.values():
                attempt.is_alone = False

    def _note(self, change: Change) -> None:
        self.last = change["id"]
        self._contexts.applied.add(self.last)
        fingerprints = {
            fingerprint for fingerprint, _ in _patch.cumulative_changes(change.get("patch", []))
        }
        for key in change["authors"]:
            self._fingerprints.setdefault(key, set()).update(fingerprints)


class TrackedStep:
    """One step that can change an agent's context.

    ``label`` names the step in errors, such as ``tool 'pay'``. ``roots`` are the objects to track,
    by their names in errors.
    """

    def __init__(self, run: Run | AsyncRun, label: str, **roots: Any) -> None:
        self._run: Any = run
        self._execution = execution = (run.sync if isinstance(run, AsyncRun) else run)._execution
        self.label = label
        self._turn: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._attribution_time = 0.0
        self._has_returned = self._is_suspended = False
        # A weak map would not free an execution whose context refers to the run.
        with execution.lock:
            if "contexts" not in vars(execution):
                vars(execution)["contexts"] = _Contexts(
                    execution.journal.steps(), execution.journal.about.get("detached", ())
                )
        contexts: _Contexts = vars(execution)["contexts"]
        self._contexts = contexts
        self._trackers: dict[str, _Tracker] = {}
        with contexts.lock:
            for name, root in roots.items():
                if type(root) not in SCALARS:
                    if id(root) not in contexts.trackers:
                        reader = Reader(
                            application_packages(
                                root, untagged(execution.journal.about["workflow"])
                            )
                        )
                        contexts.trackers[id(root)] = _Tracker(contexts, root, reader)
                    self._trackers[name] = contexts.trackers[id(root)]

    def call(
        self,
        key: str | AgentStep,
        function: Callable[..., Any],
        args: Sequence[Any],
        policy: Policy = DEFAULT_POLICY,
    ) -> Any:
        """Run the step in a synchronous workflow, and return its result."""

        def attempt(*args: Any) -> Any:
            self._begin()
            result = function(*args)
            previous = self._take_turn()
            if previous:
                previous.result()
            return result

        try:
            return self._run._step(
                key, attempt if self._trackers else function, args, self._tracking(policy)
            )
        finally:
            self._leave()
            self._turn.set_result(None)

    async def acall(
        self,
        key: str | AgentStep,
        function: Callable[..., Awaitable[Any]],
        args: Sequence[Any],
        policy: Policy = DEFAULT_POLICY,
    ) -> Any:
        """Run the step in a coroutine workflow, and return its result."""

        loop = asyncio.get_running_loop()
        # Holds one future for the current attempt, unless that attempt has failed.
        calling: list[asyncio.Future[None]] = []
        is_cancelled = False

        async def attempt(*args: Any) -> Any:
            self._begin()
            calling[:] = [ended := loop.create_future()]
            try:
                result = await self._attributed(function(*args))
                previous = self._take_turn()
                if previous and not previous.done():
                    await asyncio.shield(asyncio.wrap_future(previous))
            except BaseException as error:
                calling.clear()
                if is_cancelled and not isinstance(error, Exception) and not self._has_returned:
                    for tracker in self._running():
                        # A replay does not see the changes of a cancelled step.
                        tracker.revert(self)
                elif self._has_returned and not isinstance(error, Exception):
                    self._leave()
                raise
            finally:
                ended.set_result(None)
            return result

        try:
            return await self._run._step(
                key, attempt if self._trackers else function, args, self._tracking(policy)
            )
        except asyncio.CancelledError:
            if calling and not self._execution.closed.done():
                is_cancelled = True
                await asyncio.wait(calling, timeout=CANCEL_TIMEOUT)
            raise
        finally:
            self._has_returned = True
            # A running call outlives its caller, and its changes are still saved with its outcome.
            if not calling:
                self._leave()
            self._end_turn(
                loop, SETTLE_ITERATIONS if self._contexts.saving and not loop.is_closed() else 0
            )

    def suspend(self) -> None:
        """Stop tracking, because code that also runs on replay is about to run inside the step."""
        self._is_suspended = True
        for tracker in self._running():
            tracker.flush()
            tracker.attempts[self].is_alone &= tracker.last == tracker.attempts[self].start

    def resume(self) -> None:
        """Ignore the changes since ``suspend``, unless another step may have made them."""
        for tracker in self._running():
            if self._is_suspended and len(tracker.attempts) == 1:
                tracker.rebase()
        self._is_suspended = False

    def _running(self) -> Iterator[_Tracker]:
        """Yield the trackers in which the step has an attempt, with the lock held."""
        with self._contexts.lock:
            yield from (tracker for tracker in self._trackers.values() if self in tracker.attempts)

    def _tracking(self, policy: Policy) -> Policy:
        return (
            dataclasses.replace(policy, attach=self._attach, restore=self._restore)
            if self._trackers
            else policy
        )

    def _begin(self) -> None:
        key = self._execution.scope().outer
        with self._contexts.lock:
            for name, tracker in self._trackers.items():
                if key not in self._contexts.outer_steps:
                    # Parallel branches may not have replayed all of their steps yet.
                    self._apply(name, tracker.missing(tracker.newest()))
                tracker.begin(self, key)

    @types.coroutine
    def _attributed(self, awaitable: Awaitable[Any]) -> Generator[Any, Any, Any]:
        """Await a step's function, and attribute to it the changes between its suspensions."""
        generator = awaitable.__await__()
        advance: Callable[[Any], Any] = generator.send
        received: Any = None
        while True:
            is_observed = self._attribution_time < ATTRIBUTION_BUDGET and self._observe(None)
            try:
                yielded = advance(received)
            except StopIteration as end:
                return end.value
            finally:
                if is_observed:
                    self._observe(self)
            try:
                advance, received = generator.send, (yield yielded)
            except BaseException as error:
                advance, received = generator.throw, error

    def _observe(self, author: TrackedStep | None) -> bool:
        """Observe the objects that are shared with parallel steps; report whether any exist."""
        started, is_shared = time.thread_time(), False
        for tracker in self._running():
            if len(tracker.attempts) > 1:
                tracker.observe(author)
                is_shared = True
        self._attribution_time += time.thread_time() - started
        return is_shared

    def _take_turn(self) -> concurrent.futures.Future[None] | None:
        """Return the turn of the step that ended last.

        Steps save one at a time, so that the saved chain has no gap.
        """
        with self._contexts.lock:
            if self._has_returned:
                return None
            previous, self._contexts.saving = self._contexts.saving, self._turn
        return previous

    def _end_turn(self, loop: asyncio.AbstractEventLoop, iterations: int) -> None:
        if iterations:
            loop.call_soon(self._end_turn, loop, iterations - 1)
        else:
            self._turn.set_result(None)

    def _leave(self) -> None:
        # A step without an outcome may have made changes, which a parallel step saves.
        self._observe(None)
        for tracker in self._running():
            tracker.leave(self)

    def _attach(self) -> dict[str, Any] | None:
        with self._contexts.lock:
            parts = {
                name: tracker.commit(self)
                for name, tracker in self._trackers.items()
                if self in tracker.attempts
            }
        return {name: part for name, part in parts.items() if part} or None

    def _restore(self, attached: dict[str, Any]) -> None:
        with self._contexts.lock:
            for name, part in attached.items():
                tracker = self._trackers.get(name)
                if tracker:
                    self._apply(name, tracker.missing(part["last"]))
                for change in part["changes"]:
                    self._check(name, change)

    def _apply(self, name: str, changes: list[Change]) -> None:
        for change in changes:
            try:
                self._trackers[name].apply(change, skip=not self._check(name, change))
            except Invalid as error:
                self._fail(f"cannot replay the changes of {self.label}: {name}{error.detail}")

    def _check(self, name: str, change: Change) -> bool:
        """Report whether to apply a change.

        Stop the run if the change is incomplete or needs a person's decision.
        """
        if "error" in change:
            label, location = change["error"]
            self._fail(
                f"{label} changed {name}{location}, which cannot be recorded. "
                "Create such values before the agent runs, or keep them out of the context, "
                "and start a new run"
            )
        if "repeated" not in change:
            return True
        label, location = change["repeated"]
        question = (
            f"{name}{location} may have been changed twice, "
            f"because {label} was repeated after parallel steps had recorded "
            f"the {name}. Apply the changes of the repeated call, or skip them? ({change['id']})"
        )
        return bool(self._execution.ask(kinds.CONTEXT, question, ["apply", "skip"]) == "apply")

    def _fail(self, message: str) -> None:
        """Fail the run.

        A run of format 1 or 2 has already worked with such a context, so a person may continue it.
        """
        if self._execution.journal.format >= FORMAT:
            self._execution.fail(Invalid(message))
        question = f"{message}. Or continue without that change?"
        self._execution.ask(kinds.CONTEXT, question, ["continue"])
