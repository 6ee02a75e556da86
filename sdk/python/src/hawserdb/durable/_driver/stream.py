# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes the values that a run streams, each under the key of the step that produced it."""

from __future__ import annotations

from typing import Any

from ..._base.errors import Invalid, OwnershipLost
from ..._engine.journal import STREAMED
from ..._engine.records import StepRecord, has_open_attempt, is_bypassed, is_once
from ..._engine.state import has_streamed
from ..._store.agent import Agent
from ..._store.stream_writer import Output, StreamWriter, encode_chunk
from ..._tasks.scheduler import blocking
from ..._tasks.waits import block
from .._journal.claim import log
from .._journal.journal import Journal
from .execution import Attempt, Execution, previous


class RunStream:
    """The output stream of a run that this process owns. It is created on first use."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        claim = journal.claim
        self.writer = StreamWriter(claim.own._db, self._owner, claim.linger, peek=self._peek_owner)
        # The number of values, stored or queued, that the workflow has streamed outside of steps.
        self._count = journal.about.get(STREAMED, 0)
        # Queued values that flush has not yet checked for write errors.
        self._unchecked: list[Output] = []
        self.announcing: list[tuple[Output, str, str]] = []
        """The queued events about questions, each with the question's id and the event's type.

        The journal's lock guards the list.
        """

    def _peek_owner(self) -> Agent | None:
        claim = self._journal.claim
        return claim.own if claim.is_certain else None

    def _owner(self) -> Agent:
        with blocking():
            self._journal.claim.confirm()
        return self._journal.claim.own

    def add_outside_steps(self, number: int, data: bytes) -> None:
        """Queue the ``number``-th value that the workflow streams outside of its steps.

        A replay produces the same values again, so skip a value that is already stored or queued.
        """
        with self._journal.changing:
            if number > self._count and not self._journal.is_copy:
                output = Output(self.writer, f"#{number}")
                self._unchecked.append(output)
                # An Output sends its first chunk at once, but these values must be batched.
                output.has_chunks = True
                output.add(data)
                self._count = number
                self._journal.about.setdefault(STREAMED, 0)

    def flush(self) -> None:
        """Wait until all queued values are stored, and record their number for the next save."""
        journal = self._journal
        with journal.changing:
            count = self._count
            outputs, self._unchecked = self._unchecked, []
            announcing = [*self.announcing]
        with blocking():
            block(self.writer.flush())
        with journal.changing:
            if has_streamed(journal.about):
                journal.about[STREAMED] = max(journal.about[STREAMED], count)
            for announcement in announcing:
                if announcement in self.announcing:  # otherwise a concurrent flush has recorded it
                    self.announcing.remove(announcement)
                    output, question_id, kind = announcement
                    outputs.append(output)
                    if not output.error:
                        journal.note_announced(question_id, kind)
        error = next((output.error for output in outputs if output.error), None)
        if error and not isinstance(error, OwnershipLost):
            log.warning(
                "run %r cannot store the values that it has streamed outside of its steps: %s",
                journal.id,
                error,
            )


def stream_of(journal: Journal) -> RunStream:
    """Return the stream of a run, and create it at the first call."""
    with journal.changing:
        if not isinstance(journal.stream, RunStream):
            journal.stream = RunStream(journal)
        return journal.stream


def add(execution: Execution, value: Any) -> StreamWriter:
    """Queue a value for the run's output stream, and return the writer that will send it.

    Inside a step, the value becomes part of that step's output.
    """
    if previous.get() is None:
        raise Invalid(
            f"run {execution.id!r} cannot stream from this thread, "
            "because the thread belongs to no step; "
            "start its function with contextvars.copy_context().run"
        )
    if attempt := execution.attempt_of_caller():
        return add_to(attempt, encode_chunk(attempt.halves.feed(value)))
    data = encode_chunk(execution.output.halves.feed(value))
    execution.check()
    stream = stream_of(execution.journal)
    with execution.lock:
        number = execution.output.count = execution.output.count + 1
    stream.add_outside_steps(number, data)
    return stream.writer


def add_to(attempt: Attempt, data: bytes) -> StreamWriter:
    """Queue an encoded value for an attempt that is still running, and return the run's writer."""
    execution, journal = attempt.execution, attempt.execution.journal
    writer = stream_of(journal).writer
    if not attempt.output:
        with journal.changing:
            journal.about.setdefault(STREAMED, 0)
    with execution.lock:
        if attempt.is_over or attempt not in execution.attempts:
            return writer
        attempt.output = attempt.output or Output(writer, attempt.key)
    if error := error_of(attempt):
        raise error
    attempt.output.add(data)
    return writer


def error_of(attempt: Attempt) -> Exception | None:
    """Return the error with which an attempt must fail, because its output was not stored.

    Raise Stopped if this process no longer owns the run. Two kinds of step continue without their
    output, so the result is None: a step with ``once``, which must not be repeated, and a step of a
    lost run that has cleanup steps, because the cleanup needs the step's outcome.
    """
    journal, error = attempt.execution.journal, attempt.output and attempt.output.error
    if not error or is_once(journal.step(attempt.key) or {}):
        return None
    if not isinstance(error, OwnershipLost):
        return error
    if not journal.about.get("cleanup"):
        attempt.execution.stop()
    return None


def reset_earlier_attempt(journal: Journal, key: str, record: StepRecord) -> None:
    """Make readers discard the output of a step's earlier attempt, before the step runs again.

    A process may have streamed output and then crashed before it saved any sign of that output.
    """
    if record:
        was_interrupted = has_open_attempt(record) or is_bypassed(record)
        may_have_chunks = was_interrupted or has_streamed(journal.about)
    else:  # if the start of an attempt was not saved, a crash leaves no record of it
        may_have_chunks = journal.format >= 3 and journal.about.get("starts", 0) > 1
    if may_have_chunks:
        reset_step(journal, key)


def reset_step(journal: Journal, key: str) -> None:
    """Make stream readers discard a step's output. The next journal save waits for this reset."""
    Output(stream_of(journal).writer, key).reset()
