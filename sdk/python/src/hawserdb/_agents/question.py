# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Questions between agents.

Each question is sent once, even if another process retries the step.
"""

from __future__ import annotations

import contextlib
import hashlib
import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from .._base.errors import Fenced, HawserError, Invalid, NotFound
from .._base.monotonic import now
from .._base.occurrences import Occurrences
from .._base.version import header_of, is_finished
from .._codec import state as _state
from .._store.agent import Owned
from .._store.message import ANSWER_TO, ANSWERS, Message
from .._store.step import Step, current_scope
from .._transport.exchange import Answer

POLL_INTERVAL = 5.0  # seconds between two checks that the recipient can still answer
MAX_CONSUMED = 100  # messages per save
MAX_KEPT_TIMEOUT = 10 * 365 * 86400  # seconds; the node is not given a longer timeout
REPORT_TIMEOUT = 2.0  # seconds for reporting that a question has timed out


@dataclass(eq=False)
class QuestionCall:
    """One call that asks a question."""

    to: str
    payload: bytes
    digest: str
    occurrence: int
    answer: Message | None = None
    """The answer, once the caller has got it."""


class Questions:
    """Tracks the questions that an agent asks between two saves.

    A question's id is derived from the version on which the step builds, from its content, and from
    its occurrence: the lowest number that no equal question in flight or with an answer has. A
    process that retries the step therefore finds the question that the failed process sent. All
    languages use the same labels, but not the same ids.
    """

    def __init__(
        self,
        own: Owned,
        step: Step | None = None,
        ensure_version: Callable[[], None] = lambda: None,
    ) -> None:
        self._own = own
        scope = current_scope()
        self._step = step or (scope.step if scope else None)  # the step that waits for the answers
        # Only the question of a turn can be resumed by another process.
        self._shares_timeouts = step is not None
        self._ensure_version = ensure_version  # saves the agent's first version, if it has none
        self._occurrences = Occurrences()
        self._sessions: set[str] = set()
        self._seen: set[int] = set()
        self.waiting: Callable[[], contextlib.AbstractContextManager[object]] = (
            contextlib.nullcontext
        )
        """Encloses the wait for an answer, after the question was sent."""

    async def ask(self, to: str, question: Any, timeout: float | None) -> Message | None:
        """Send a question, and return the answer, or None after the timeout."""
        with self.asking(to, question) as call:
            call.answer = await self.answer_to(call, timeout)
        return call.answer

    @contextlib.contextmanager
    def asking(self, to: str, question: Any) -> Iterator[QuestionCall]:
        """Give a call its own question, in the order in which the calls begin.

        Unless the block sets the answer, the next equal call resumes the wait for that question.
        """
        own = self._own
        to = own._db._name_of(to)
        if to == own.name:
            raise Invalid("an agent cannot ask itself: it would wait forever")
        payload = _state.encode_payload(question)
        digest = hashlib.sha256(f"{own.name}\n{to}\n".encode() + payload).hexdigest()
        occurrences = self._occurrences
        call = QuestionCall(to, payload, digest, occurrences.take(digest))
        try:
            with self._step.calling() if self._step else contextlib.nullcontext():
                yield call
        finally:
            if not call.answer:
                occurrences.give_back(digest, call.occurrence)

    async def answer_to(self, call: QuestionCall, timeout: float | None) -> Message | None:
        """Return the answer to a call's question, or None after the timeout."""
        self._ensure_version()
        session = hashlib.sha256(
            f"{call.digest} {self._own._last_save} {call.occurrence}".encode()
        ).hexdigest()[:32]
        self._sessions.add(session)
        return await self._get_answer(call.to, call.payload, session, timeout)

    async def _get_answer(
        self, to: str, payload: bytes, session: str, timeout: float | None
    ) -> Message | None:
        """Return the answer in the inbox, or send the question and wait for the answer."""
        own = self._own
        end, after = math.inf if timeout is None else now() + timeout, 0

        async def find(wait: float) -> Message | None:
            nonlocal after
            while messages := await own._await_inbox(after, wait, only_answers=True):
                for message in messages:
                    after, wait = message.number, 0
                    self._seen.add(after)
                    if message.labels.get(ANSWERS) == f"{session}-1":
                        return message
            return None

        answer = await find(0)
        if answer:
            return answer
        try:
            self._check_answerer(to)
            shared_end = self._send_first(to, payload, session, end if timeout else math.inf)
            end = min(end, shared_end)
            with self.waiting(), self._step.waiting() if self._step else contextlib.nullcontext():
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
        answer = await find(0)
        if not answer and shared_end < math.inf:
            self._report_timeout(to, payload, session)
        return answer

    def _send_first(self, to: str, payload: bytes, session: str, end: float) -> float:
        """Send a question that times out at ``end``, and return the end that the node keeps.

        That end is earlier if a previous owner has begun the timeout, and infinite if the node
        keeps none.
        """
        left = end - now()
        headers = {}
        if self._shares_timeouts and left <= MAX_KEPT_TIMEOUT:
            headers["Asker-Timeout"] = str(max(math.ceil(1000 * left), 1))
        response = self._send(to, payload, session, headers=headers).json()
        return now() + float(response.get("timeout_ms", math.inf)) / 1000

    def _report_timeout(self, to: str, payload: bytes, session: str) -> None:
        """Make the next ask of a question start a new timeout, in any process."""
        headers = {"Asker-Timed-Out": "true"}
        with contextlib.suppress(HawserError):  # on failure, another owner times out at once
            self._send(to, payload, session, check=True, headers=headers, timeout=REPORT_TIMEOUT)
        self._own.check()

    def _keep_asked(self, to: str, payload: bytes, session: str) -> None:
        """Send a question again if its recipient has lost it. Raise if it will get no answer."""
        self._check_answerer(to)
        try:
            self._send(to, payload, session, check=True)
        except HawserError as error:
            if error.code == "message_gone":
                self._send(to, payload, session)
            elif error.code in ("refused", "invalid"):
                raise
            # After any other error, the caller checks again.

    def _send(
        self,
        to: str,
        payload: bytes,
        session: str,
        *,
        check: bool = False,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Answer:
        """Send a question, or only check it. The session id deduplicates the question."""
        headers = {
            **(headers or {}),
            "Hawser-Instance": self._own._db.instance,
            "Asker-Fence": self._own._fence()["Hawser-Fence"],
            **header_of({ANSWER_TO: self._own.name}),
        }
        query = {"session": session, "sequence": 1, **({"check": "true"} if check else {})}
        try:
            return self._own._db.call(
                "POST",
                "messages/" + to,
                query=query,
                headers=headers,
                body=payload,
                write=True,
                timeout=timeout,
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
        self._occurrences = Occurrences()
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
