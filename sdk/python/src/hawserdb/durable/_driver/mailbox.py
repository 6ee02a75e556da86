# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The inbox of a run, and the operations that wait for it.

The inbox receives the messages for the workflow, and *notices*: the messages by which child runs
report that they have ended or failed. Any message in the cluster's inbox wakes a suspended run, so
the run moves all messages into its state, in the save that consumes them.

This module uses the fields "inbox", "children", "called_at", "polled_at" and "waits" of RunState.
"""

from __future__ import annotations

import contextlib
import json
import math
import threading
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import Future

from ..._base.errors import HawserError, NotFound
from ..._base.monotonic import now
from ..._engine import kinds
from ..._engine.records import StepRecord
from ..._engine.state import StoredRun, Suspension, awaits_sources
from ..._store.message import Message
from ..._transport.interrupt import Interrupt
from .._concurrency.futures import fire
from .._concurrency.timers import end_suspension
from .._journal.claim import MAX_PAUSE, log
from .._journal.journal import (
    CANCELLED,
    DONE,
    FORMAT,
    MESSAGE_ID,
    NOTICE,
    OPEN,
    SLEEPING,
    STATUS,
    TYPED,
    WAITING,
    Journal,
    agent_of,
    load_run,
    message_ids,
    result_of,
    values_of,
)

# A source is what an operation waits for: a child run, given by its id, or the run's messages.
MESSAGES = ""
FORGOTTEN = -1  # Mailbox.count returns this for a child run that is no longer tracked
UNSEEN = -2  # a SourceWait.seen that equals no Mailbox.count, so the wait ends at once
MAX_CONSUMED = 100  # the max number of messages that one save can remove from the inbox
# The min and max seconds between two polls of the status of a run's children. Between these bounds,
# the interval is a quarter of the time since the newest child was started.
MIN_POLL, MAX_POLL = 10.0, 900.0
POLL_PER_CHILD = 0.1  # min seconds between two polls, for each awaited child
LISTEN_TIMEOUT = 5.0  # seconds for which one request waits for messages
SKEW = 1.0  # seconds by which the cluster may wake a run early


class SourceWait:
    """A workflow's wait for one *source*: its next message, or the end of a given child run."""

    def __init__(self, mailbox: Mailbox, source: str) -> None:
        self.mailbox, self.source = mailbox, source
        self.seen = 0  # the value of Mailbox.count(source) at the last check

    def is_ready(self) -> bool:
        """Report whether a message has arrived, or the child has ended, since the last check."""
        return self.mailbox.count(self.source) != self.seen


class Mailbox:
    """Moves the messages of a run into its journal, and wakes the steps that wait for them."""

    def __init__(self, journal: Journal) -> None:
        self._journal, self._about = journal, journal.about
        self._watchers: dict[str, set[Future[None]]] = {}  # the waiters for each source
        self._listener: threading.Thread | None = None
        self._interrupt = Interrupt(now)
        self._message_ids: set[str] | None = None  # collected at the first message with an id
        self.has_read = False
        """Whether this execution has tried to read the inbox, successfully or not."""

    def count(self, source: str) -> int:
        """Return a counter that changes when there is news from ``source``.

        For MESSAGES it is the number of unread messages. For the id of a child run it is the number
        of times that the child has been reported as ended or failed.
        """
        if source == MESSAGES:
            return len(self._about.get("inbox", ()))
        return int(self._about.get("children", {}).get(source, FORGOTTEN))

    def add_child(self, child: str) -> None:
        """Record a child that is about to start."""
        with self._journal.changing:
            self._journal.set_child(child, max(self.count(child), 0))
            self._about["called_at"] = self._journal.clock()
            self._about.setdefault("polled_at", self._journal.clock())

    def remove_child(self, child: str) -> None:
        """Forget a child that has ended, and that has no active children."""
        with self._journal.changing:
            self._journal.set_child(child, None)
            self.wake(child)

    @contextlib.contextmanager
    def watching(self, wait: SourceWait, changed: Future[None]) -> Iterator[None]:
        """During the block, complete the future ``changed`` as soon as a wait may be ready."""
        with self._journal.changing:
            self._watchers.setdefault(wait.source, set()).add(changed)
            if wait.is_ready():
                fire(changed)
            elif not self._listener:
                self._listener = threading.Thread(
                    target=self._listen, args=[self._interrupt], name="hawserdb inbox", daemon=True
                )
                self._listener.start()
        try:
            yield
        finally:
            with self._journal.changing:
                self._watchers[wait.source].discard(changed)
                if not self._watchers[wait.source]:
                    del self._watchers[wait.source]

    def close(self) -> None:
        """Stop listening. Messages that have not moved into the journal stay in the inbox."""
        with self._journal.changing:
            self._interrupt.fire()
        if self._listener:
            self._listener.join(LISTEN_TIMEOUT)

    def _listen(self, interrupt: Interrupt) -> None:
        logged = ""
        while not (interrupt.fired.is_set() or self._journal.claim.over.done()):
            try:
                if self._journal.is_buffer_full:
                    interrupt.fired.wait(MAX_PAUSE / 10)
                else:
                    self.fetch(LISTEN_TIMEOUT if self.has_read else 0, interrupt)
                if not interrupt.fired.is_set():
                    self._poll_children([*self._watchers])
            except HawserError as error:
                if not interrupt.fired.wait(MAX_PAUSE) and logged != error.code:
                    log.warning(
                        "run %r cannot read its inbox, retrying: %s", self._journal.id, error
                    )
                    logged = error.code
            finally:
                self.has_read = True

    def fetch(self, seconds: float = 0, interrupt: Interrupt | None = None) -> bool:
        """Move one batch of messages from the cluster's inbox into the journal.

        Report whether there were any messages, and the journal can take more.
        """
        journal, own = self._journal, self._journal.claim.own
        if len(journal.consumed) >= MAX_CONSUMED:
            journal.save()
        query = {"after": journal.last_message, "wait_ms": int(1000 * seconds)}
        page = own._db.call(
            "GET", "messages/" + own.name, query=query, wait=seconds, interrupt=interrupt
        ).json()["messages"]
        with journal.changing:
            for message in map(Message.of, page):
                is_full = len(journal.consumed) >= MAX_CONSUMED or journal.is_buffer_full
                if is_full or (interrupt and interrupt.fired.is_set()):
                    break
                if message.number > journal.last_message:
                    journal.last_message = message.number
                    journal.consumed.append(message.number)
                    self._accept(message)
        self.has_read = True
        return bool(page) and not journal.is_buffer_full

    def fetch_message(self) -> None:
        """Read the inbox until it is empty, or the journal has a message for the workflow."""
        while not self.count(MESSAGES) and self.fetch():
            pass

    def _accept(self, message: Message) -> None:
        """Store a message for the workflow in the journal, or note that a child run has ended."""
        source = message.labels.get(NOTICE, MESSAGES)
        message_id = message.labels.get(MESSAGE_ID, "")
        if message_id and not self._add_message_id(message_id):
            return
        sent = message.sent_at.timestamp()
        suspension = self._about.get("waits")
        if suspension and source in suspension["for"]:
            end_suspension(self._about, sent)
        if NOTICE in message.labels:
            self._note_end(source)
        else:
            entry: StepRecord = {**_value_of(message), "sent": sent}
            if message_id:
                entry["message_id"] = message_id
            self._about.setdefault("inbox", []).append(entry)
            self.wake(MESSAGES)

    def _add_message_id(self, message_id: str) -> bool:
        """Remember the id of a message, and report whether the id is new to the run."""
        if self._message_ids is None:
            self._message_ids = message_ids(self._about, self._journal.steps())
        is_new = message_id not in self._message_ids
        self._message_ids.add(message_id)
        return is_new

    def _note_end(self, child: str) -> None:
        with self._journal.changing:
            if child in self._about.get("children", ()):
                self._journal.set_child(child, self.count(child) + 1)
                self.wake(child)

    def wake(self, source: str) -> None:
        """Wake the steps that wait for ``source``, which is a child run's id or MESSAGES.

        Call this method with the journal's lock held.
        """
        for changed in self._watchers.get(source, ()):
            fire(changed)

    def _next_poll(self, sources: Collection[str]) -> float:
        """Return the time at which to check the status of the children among ``sources``.

        While the journal's buffer of unread messages is full, the inbox is not read. The messages
        by which children report their end then cannot arrive, so the polls are frequent.
        """
        if all(source == MESSAGES for source in sources):
            return math.inf
        polled = float(self._about.get("polled_at", 0))
        age = 0 if self._journal.is_buffer_full else polled - self._about.get("called_at", 0)
        return polled + min(max(age / 4, MIN_POLL, POLL_PER_CHILD * len(sources)), MAX_POLL)

    def _poll_children(self, sources: Collection[str]) -> None:
        if self._journal.clock() + SKEW >= self._next_poll(sources):
            for child in sources:
                if child != MESSAGES and self.has_stopped(child):
                    self._note_end(child)
            with self._journal.changing:
                self._about["polled_at"] = self._journal.clock()

    def has_stopped(self, child: str) -> bool:
        """Report whether a child is done, cancelled, deleted or failed."""
        agent = agent_of(child, self._journal.claim.hawser)
        try:
            version = agent.show().version
            status = version.labels.get(STATUS) if version else None
            has_failed = status == WAITING and bool(failure_of(load_run(agent)))
            return has_failed or status in (None, DONE, CANCELLED)
        except NotFound:
            return True

    def suspend(self, sources: Mapping[str, int], until: float) -> None:
        """Save the run as sleeping until the time ``until``, or until a message or child is ready.

        ``sources`` maps each awaited child id, or MESSAGES, to its last seen value of ``count``.
        """
        if self._has_news(sources):
            return self._journal.save(OPEN)
        suspension: Suspension = {"for": dict(sources)}
        if until < math.inf:
            suspension["until"] = until
        self._about["waits"] = suspension
        return self._journal.save(SLEEPING, min(until, self._next_poll(sources)))

    def _has_news(self, sources: Mapping[str, int]) -> bool:
        return any(self.count(source) != seen for source, seen in sources.items())

    def stop_waiting(self) -> None:
        """End the suspension of a run and read its inbox, whether or not anything has arrived."""
        if awaits_sources(self._about):
            self.fetch()
            del self._about["waits"]

    def keeps_waiting(self, moment: float) -> bool:
        """Read the inbox of a suspended run, and report whether the run was suspended again.

        If nothing that the run waits for has happened by the time ``moment``, it needs no replay.
        """
        waits = self._about.get("waits")
        if waits is None:
            return False
        sources, until = waits["for"], waits.get("until", math.inf)
        self.fetch()
        self._poll_children(sources)
        if until <= moment + SKEW or self._has_news(sources):
            del self._about["waits"]
            return False
        self.suspend(sources, until)
        return True


def failure_of(state: StoredRun) -> str:
    """Return the open question that asks whether to retry a failed run, or an empty string."""
    return kinds.open_failure(state["questions"])


def _value_of(message: Message) -> StepRecord:
    """Return a message's value in stored form.

    A payload that did not come from ``durable.send`` is read as JSON, or else as text or bytes.
    """
    values = values_of(FORMAT)
    with contextlib.suppress(ValueError, RecursionError):
        value = json.loads(message.payload)
        if TYPED in message.labels and isinstance(value, dict) and "result" in value:
            return result_of(value)
        return result_of(values.pack("result", value, "the message"))
    try:
        return {"result": message.payload.decode()}
    except UnicodeDecodeError:
        return result_of(values.pack("result", message.payload, "the message"))
