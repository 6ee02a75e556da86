# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the stream of a thread equal the thread.

The rule: readers show each answer of the thread as one committed step, in the thread's order. Any
other step is reset, unless it is the preview of a task that no checkpoint covers yet. Steps and
answers are compared by their text, because nodes copy a model's text into new messages, and
guardrails change a text under the same id.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import math
from collections.abc import Callable, Iterator, Sequence

from ..._adapters.text_stream import TextStream
from ..._base.errors import Fenced, HawserError, OwnershipLost
from ..._store.stream_writer import Output, StreamWriter
from ..._tasks.waits import block
from .._checkpoints.decode import decode_value
from .._checkpoints.shown import MESSAGE, Step
from .._checkpoints.thread import CheckpointLog
from ..errors import ConcurrentRun
from ..record import Record
from .answers import Answer, Reader, answers_in, load_messages

LINGER = 30.0  # seconds for which an append is retried during an outage
MAX_ROUNDS = 5  # comparisons after which a stream is left to the writer that keeps changing it
MAX_ID = 100  # characters of a message's id in the name of a step


class NamedText(TextStream):
    """The text of one named step."""

    def __init__(self, writer: StreamWriter, name: str, *, drops_if_full: bool = False) -> None:
        super().__init__()
        self.name, self.output = name, Output(writer, name, drops_if_full=drops_if_full)

    def _add(self, data: bytes) -> None:
        self.output.check()
        self.output.add(data)

    def _reset(self) -> None:
        if not self.output.is_closed:  # otherwise the next attempt may have begun
            self.output.reset()
            self.output = Output(
                self.output.writer, self.name, drops_if_full=self.output.drops_if_full
            )


class Reconciler:
    """Reconciles a stream for one run, or for one ``update_state``.

    ``channel`` is the graph's channel of messages, or None.
    """

    def __init__(self, saver: Reader, log: CheckpointLog, channel: object) -> None:
        self._saver, self._log, self._shown, self._channel = saver, log, log.shown, channel
        self._writer = StreamWriter(log.agent._db, lambda: log.agent, LINGER)
        self._outputs: list[Output] = []  # of the current comparison
        # The digests of the thread's first answers, whose events have expired.
        self._expired: list[bytes] = []
        self.withheld: set[bytes] = set()
        """The digests of the answers that are held back, because a later node may redact them."""
        self.has_messages = channel is not None
        """Whether the last checkpoint had a list of messages."""

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        """Hold the stream's lock.

        A failure does not fail the caller, whose checkpoint is saved; the next comparison repairs
        it.
        """
        try:
            with self._shown.lock:
                yield
        except ConcurrentRun, Fenced, OwnershipLost:
            pass  # the thread's new writer reconciles the stream
        except HawserError as error:
            message = (
                "the stream of thread %r may differ from the thread until its next checkpoint: %s"
            )
            logging.getLogger("hawserdb").warning(message, self._log.place.thread, error)

    def begin(self, record: Record, *, continues: bool, has_input: bool) -> None:
        """Show the checkpoint at which a run starts.

        ``continues`` means that the run keeps the checkpoint's finished tasks.
        """
        with self._locked():
            self._find_expired(record, has_input=has_input)
            self.show(
                record,
                previews=int(continues),
                with_writes=continues,
                withholds=continues or not has_input,
            )

    def advance(self, id: str, check: Callable[[], None]) -> None:  # noqa: A002
        """Show a checkpoint that a run has just saved.

        ``check`` raises ConcurrentRun if the run has lost the thread.
        """
        with self._locked():
            self._shown.read(self._log.agent)
            check()
            record = self._log.find(id) if id == self._log.newest else None
            if record:
                self.show(record, previews=math.inf, with_writes=False)

    def update(self, parent: str) -> None:
        """Show the result of ``update_state``."""
        with self._locked():
            before = self._log.find(parent)
            if before:
                self._find_expired(before, has_input=True)
        self.settle(lambda record: self.show(record, previews=0, with_writes=True))

    def settle(self, show: Callable[[Record], bool]) -> None:
        """Call ``show`` with the newest checkpoint until it changes nothing.

        Another process may write at the same time.
        """
        with self._locked():
            for _ in range(MAX_ROUNDS):
                # Read the stream first, so that the thread is at least as new as the stream.
                self._shown.read(self._log.agent)
                record = self._log.read(None)
                if not record or not show(record):
                    return

    def show(
        self, record: Record, *, previews: float, with_writes: bool, withholds: bool = False
    ) -> bool:
        """Apply the rule once, and report whether that has changed the stream.

        The previews of the next ``previews`` steps of the graph stay. ``withholds`` adds no text
        that readers have not seen, because another run has saved it, and may have withheld it.
        """
        metadata, answers = (
            decode_value(self._saver.serde, record.metadata),
            self._answers(record, with_writes=with_writes),
        )
        number, steps = metadata.get("step", -1), [*self._shown.steps.values()]
        ahead = {
            step
            for step in steps
            if step.number is not None and number < step.number <= number + previews
        }
        self._outputs, self.has_messages = [], answers is not None
        if answers is None:
            self._show_tasks(
                [step for step in steps if step not in ahead],
                number - (metadata.get("source") != "loop"),
            )
        else:
            spared = {step for step in ahead if not step.is_committed}
            steps = [step for step in steps if with_writes or step not in spared]
            self._show_answers(self._wanted(answers, withholds=withholds), steps, spared)
        block(self._writer.flush())
        for output in self._outputs:
            output.check()
        return bool(self._outputs)

    def _answers(self, record: Record, *, with_writes: bool) -> list[Answer] | None:
        return answers_in(
            load_messages(
                self._saver, self._log.place, record, self._channel, with_writes=with_writes
            )
        )

    def _find_expired(self, record: Record, *, has_input: bool) -> None:
        """Read the stream.

        If it is truncated, the answers before its first answer have expired, and are not sent
        again.
        """
        self._shown.trim()
        self._shown.read(self._log.agent)
        answers = self._answers(record, with_writes=False) if self._shown.is_truncated else None
        if answers:
            end = len(answers)
            for digest in (step.digest for step in reversed(self._shown.steps.values())):
                end = next((i for i in reversed(range(end)) if answers[i].digest == digest), end)
            # A crashed run may have saved its answers without sending them.
            self._expired = [
                answer.digest for answer in answers[:end] if has_input or not answer.is_recent
            ]

    def _wanted(self, answers: Sequence[Answer], *, withholds: bool) -> list[Answer]:
        """Return the answers that have not expired and are not withheld."""
        # Each search continues after the previous match, and skips the removed answers.
        rest = iter(self._expired)
        self._expired = [
            *itertools.takewhile(
                lambda digest: digest in rest, (answer.digest for answer in answers)
            )
        ]
        answers, seen = (
            answers[len(self._expired) :],
            self._shown.committed | {step.digest for step in self._shown.steps.values()},
        )
        if withholds:
            self.withheld.update({answer.digest for answer in answers} - seen)
        return [
            answer
            for answer in answers
            if answer.digest in seen or answer.digest not in self.withheld
        ]

    def _show_answers(
        self, answers: Sequence[Answer], steps: Sequence[Step], spared: set[Step]
    ) -> None:
        """Keep the steps that show the first answers, and send the other answers.

        A stream can add a step only at its end.
        """
        kept: list[Step] = []
        moved: dict[bytes, str] = {}  # an answer that is sent again keeps the name of its step
        names = set(self._shown.steps)
        for step in steps:
            if len(kept) < len(answers) and step.digest == answers[len(kept)].digest:
                kept.append(step)
            elif step not in spared or any(
                step.digest == answer.digest for answer in answers[len(kept) :]
            ):
                self._reset(step)
                names.remove(step.name)
                moved[step.digest] = step.name
        for step in kept:
            self._commit(step)
        for answer in answers[len(kept) :]:
            name = moved.pop(answer.digest, MESSAGE + answer.id[:MAX_ID])
            while name in names:
                name += "+"
            names.add(name)
            self._write(name, answer.text).commit()

    def _show_tasks(self, steps: Sequence[Step], last: int) -> None:
        """Commit the text of the tasks up to the step ``last``, and reset the other steps.

        This is for a graph without messages.
        """
        for step in steps:
            if step.number is not None and step.number <= last:
                self._commit(step)
            else:
                self._reset(step)

    def _write(self, name: str, text: str = "") -> Output:
        step = NamedText(self._writer, name)
        step.replace(text)
        self._outputs.append(step.output)
        return step.output

    def _commit(self, step: Step) -> None:
        if not step.is_committed:
            self._write(step.name).commit()

    def _reset(self, step: Step) -> None:
        output = self._write(step.name)
        if step.was_reset:
            # An open page still shows the expired step, and only a step with a chunk gets a reset.
            output.add(b'""')
        step.was_reset = True
        output.reset()
