# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Questions between agents.

Each question is sent once, even if another process retries the step.
"""

from __future__ import annotations

import collections
import contextlib
import hashlib
import math
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from .._base.errors import Fenced, HawserError, Invalid, NotFound
from .._base.monotonic import now
from .._base.version import header_of, is_finished
from .._codec import state as _state
from .._store.agent import Owned
from .._store.hazards import warn_once
from .._store.message import ANSWER_TO, ANSWERS, Message

POLL_INTERVAL = 5.0  # seconds between two checks that the recipient can still answer
MAX_CONSUMED = 100  # messages per save
SHARED_ANSWER = (
    "a question equals one that is in flight to the same agent, so one answer counts for both; "
    "put an id into each question, such as that of the effect to approve"
)


@dataclass(eq=False)
class QuestionCall:
    """A call that waits for an answer."""

    session: str = ""
    is_abandoned: bool = False
    """Set as soon as the caller has left. The call itself ends at its next wait."""


class Questions:
    """Tracks the questions that an agent asks between two saves.

    A question's id is derived from the version on which the step builds, from its content, and from
    the number of equal questions answered since that version. A process that retries the step
    therefore finds the question that the failed process sent. All languages use the same labels,
    but not the same ids.
    """

    def __init__(self, own: Owned, ensure_version: Callable[[], None] = lambda: None) -> None:
        self._own = own
        # ensure_version saves the agent's first version, if it has none.
        self._ensure_version, self._version_lock = ensure_version, threading.Lock()
        self._answered: collections.Counter[str] = collections.Counter()
        self._sessions: set[str] = set()
        self._seen: set[int] = set()
        self._in_flight: list[QuestionCall] = []
        self.waiting: Callable[[], contextlib.AbstractContextManager[object]] = (
            contextlib.nullcontext
        )
        """Encloses the wait for an answer, after the question was sent."""

    async def ask(self, to: str, question: Any, timeout: float | None) -> Message | None:
        """Send a question, and return the answer, or None after the timeout."""
        return await self._ask(QuestionCall(), to, question, timeout)

    async def _ask(
        self, call: QuestionCall, to: str, question: Any, timeout: float | None
    ) -> Message | None:
        own = self._own
        to = own._db._name_of(to)
        if to == own.name:
            raise Invalid("an agent cannot ask itself: it would wait forever")
        payload, _ = _state.encode(question)
        with self._version_lock:
            self._ensure_version()
        what = hashlib.sha256(f"{own.name}\n{to}\n".encode() + payload).hexdigest()
        session = hashlib.sha256(
            f"{what} {own._last_save} {self._answered[what]}".encode()
        ).hexdigest()[:32]
        self._sessions.add(session)
        call.session = session
        with self._tracking(call):
            return await self._get_answer(to, payload, what, session, timeout)

    async def _get_answer(
        self, to: str, payload: bytes, what: str, session: str, timeout: float | None
    ) -> Message | None:
        """Return the answer in the inbox, or send the question and wait for the answer."""
        own = self._own
        end, after = math.inf if timeout is None else now() + timeout, 0

        async def find(wait: float) -> Message | None:
            nonlocal after
            while messages := await own._await_inbox(after, wait):
                for message in messages:
                    after, wait = message.number, 0
                    if ANSWERS in message.labels:
                        self._seen.add(after)
                    if message.labels.get(ANSWERS) == f"{session}-1":
                        self._answered[what] += 1
                        return message
            return None

        answer = await find(0)
        if answer:
            return answer
        try:
            self._check_answerer(to)
            self._send(to, payload, session)
            with self.waiting():
                while (remaining := end - now()) > 0:
                    answer = await find(min(remaining, POLL_INTERVAL, own._poll))
                    if answer:
                        return answer
                    if now() < end:
                        self._keep_asked(to, payload, session)
        except HawserError as error:
            if error.code == "refused":  # end the failed question, so that it can be asked again
                self._end_session(session)
            # The recipient may have answered just before it finished.
            if isinstance(error, NotFound) and (answer := await find(0)):
                return answer
            raise
        # An answer may have arrived in time while this process was paused or disconnected.
        return await find(0)

    @contextlib.contextmanager
    def _tracking(self, call: QuestionCall) -> Iterator[None]:
        """Count a call that waits for a question, and warn if another call waits for it too.

        Separate ids would not help: a repeated step could swap the answers.
        """
        self._in_flight.append(call)
        try:
            sessions = [each.session for each in self._in_flight.copy() if not each.is_abandoned]
            if sessions.count(call.session) > 1:
                warn_once(self._own, SHARED_ANSWER)
            yield
        finally:
            self._in_flight.remove(call)

    def _keep_asked(self, to: str, payload: bytes, session: str) -> None:
        """Send a question again if its recipient has lost it. Raise if it will get no answer."""
        self._check_answerer(to)
        try:
            self._send(to, payload, session, check=True)
        except HawserError as error:
            if error.code == "message_gone":
                self._send(to, payload, session)
            elif error.code == "refused":
                raise
            # After any other error, such as that of a node before 0.6.0, the caller checks again.

    def _send(self, to: str, payload: bytes, session: str, *, check: bool = False) -> None:
        """Send a question, or only check it. The session id deduplicates the question."""
        headers = {
            "Hawser-Instance": self._own._db.instance,
            "Asker-Fence": self._own._fence()["Hawser-Fence"],  # older nodes reject Hawser-Fence
            **header_of({ANSWER_TO: self._own.name}),
        }
        query = {"session": session, "sequence": 1, **({"check": "true"} if check else {})}
        try:
            self._own._db.call(
                "POST", "messages/" + to, query=query, headers=headers, body=payload, write=True
            )
        except Fenced as error:
            self._own.hold._lose(error.detail)
            self._own.hold.check()
            raise
        except NotFound as error:
            raise _no_recipient(
                to, "the agent does not exist, and no process is running it"
            ) from error

    def _check_answerer(self, to: str) -> None:
        """Raise NotFound if the agent is done and no process runs it."""
        db = self._own._db
        try:
            newest = db.agent(to).show().version
        except NotFound:
            return  # the agent may have an owner; otherwise sending to it fails
        if newest and is_finished(newest):
            claim = db.call("GET", "claims/" + to).json()
            if not claim["holders"] and not claim["waiters"]:
                raise _no_recipient(to, "the agent is done, and no process is running it")

    def settle(self, consumed: list[int]) -> list[int]:
        """Return the messages that a save consumes: ``consumed`` and the answers, late ones too."""
        late = sorted(self._seen.difference(consumed))[: MAX_CONSUMED - len(consumed)]
        return [*consumed, *late]

    def close(self) -> None:
        """Forget the questions, after a save."""
        self._answered.clear()
        self._seen.clear()
        while self._sessions:
            self._end_session(self._sessions.pop())

    def _end_session(self, session: str) -> None:
        with contextlib.suppress(HawserError):  # on failure, the session expires after a day
            self._own._db.call("DELETE", "sessions/" + session, timeout=1)


def _no_recipient(agent: str, why: str) -> NotFound:
    """Return the error for a question without a recipient.

    It is retryable, because agents start at different times.
    """
    return NotFound(f"ask {agent!r}: {why}", retry="backoff")
