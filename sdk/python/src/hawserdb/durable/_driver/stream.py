# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Assigns the values that a run streams to its steps."""

from __future__ import annotations

from typing import Any

from ..._base.errors import Invalid, OwnershipLost
from ..._engine.journal import STREAMED
from ..._store.agent import Agent
from ..._store.stream_writer import Output, StreamWriter, encode_chunk
from ..._tasks.scheduler import blocking
from ..._tasks.waits import block
from .._journal.claim import log
from .._journal.journal import Journal
from .execution import Attempt, Execution, inside, previous


class RunStream:
    """The output stream of a run that this process owns. A run gets one when it first streams."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self.writer = StreamWriter(self._owner, journal.claim.linger)
        self._count: int = journal.about.get(
            STREAMED, 0
        )  # the values outside of steps that were stored or are queued
        self._unchecked: list[Output] = []  # those that are queued
        self.announcing: list[tuple[Output, str, str]] = []
        """The queued announcements, each with the id of its question and its kind. The journal's lock guards the list."""

    def _owner(self) -> Agent:
        with blocking():
            self._journal.claim.confirm()
        return self._journal.claim.own

    def add_outside_steps(self, number: int, data: bytes) -> None:
        """Queue the n-th value that the workflow streams outside of its steps, unless an earlier execution has streamed it."""
        with self._journal.changing:
            if number > self._count and not self._journal.is_copy:
                self._unchecked.append(output := Output(self.writer, f"#{number}"))
                output.has_chunks = True  # each value is a step, so it must not skip the pause as a step's first chunk does
                output.add(data)
                self._count = number
                self._journal.about.setdefault(STREAMED, 0)

    def flush(self) -> None:
        """Wait until all queued values are stored, and record their number for the next save."""
        journal = self._journal
        with journal.changing:
            count, outputs, self._unchecked = self._count, self._unchecked, []
            announcing = [*self.announcing]
        with blocking():
            block(self.writer.flush())
        with journal.changing:
            if STREAMED in journal.about:
                journal.about[STREAMED] = max(journal.about[STREAMED], count)
            for output, question_id, kind in announcing:
                if (
                    output,
                    question_id,
                    kind,
                ) in self.announcing:  # a concurrent flush may have recorded it
                    self.announcing.remove((output, question_id, kind))
                    outputs.append(output)
                    if not output.error:
                        journal.note_announced(question_id, kind)
        if (
            error := next((output.error for output in outputs if output.error), None)
        ) and not isinstance(error, OwnershipLost):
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
    """Queue a value for the caller's step without waiting, and return the writer that sends it."""
    attempt = inside.get()
    if attempt and attempt.execution is execution:
        return add_to(attempt, encode_chunk(attempt.halves.feed(value)))
    if previous.get() is None:
        raise Invalid(
            f"run {execution.id!r} cannot stream from this thread, because the thread belongs to no step; "
            "start its function with contextvars.copy_context().run"
        )
    data = encode_chunk(execution.output.halves.feed(value))
    execution.check()
    stream = stream_of(execution.journal)
    with execution.lock:
        number = execution.output.count = execution.output.count + 1
    stream.add_outside_steps(number, data)
    return stream.writer


def add_to(attempt: Attempt, data: bytes) -> StreamWriter:
    """Queue an encoded value for an attempt, unless that attempt is over, and return the writer that sends it."""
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
    """Return the error with which an attempt must fail because its chunks were not stored. Stop if the run is lost.

    A step that cannot be repeated continues without its chunks. So does a step of a lost run whose cleanup needs the outcome.
    """
    journal, error = attempt.execution.journal, attempt.output and attempt.output.error
    if not error or "once" in (journal.step(attempt.key) or {}):
        return None
    if not isinstance(error, OwnershipLost):
        return error
    if not journal.about.get("cleanup"):
        attempt.execution.stop()
    return None


def reset_earlier_attempt(journal: Journal, key: str, record: dict[str, Any]) -> None:
    """Discard the chunks of an earlier execution before a step runs again. A crashed process may have saved no sign of them."""
    if record:
        may_have_chunks = "began" in record or "bypassed" in record or STREAMED in journal.about
    else:  # an attempt that began without a save leaves no record if its process dies
        may_have_chunks = journal.format >= 3 and journal.about.get("starts", 0) > 1
    if may_have_chunks:
        reset_step(journal, key)


def reset_step(journal: Journal, key: str) -> None:
    """Make readers discard the chunks of a step. The next save of the journal waits for that."""
    Output(stream_of(journal).writer, key).reset()
