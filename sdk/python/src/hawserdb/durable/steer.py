# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What people and programs do with runs from outside: look at them, wait for them, cancel them."""

from __future__ import annotations

import contextlib
import datetime
import logging
import math
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._values import Values, printable
from ..agent import Agent, Owned
from ..client import Hawser, client_of
from ..errors import Busy, HawserError, Invalid, NotFound, OwnershipLost
from ..hold import SILENT, TTL, Hold, now
from ..version import Version
from .claim import log
from .execution import DIED, FAILED
from .journal import CANCELLED, DONE, OPEN, PREFIX, STATUS, TAG, WAITING, WORKFLOW, Journal, agent_of, has_outcome, wake_of

MOST_TIMER = 60.0  # seconds between two looks at the clock, which may be set
ABOVE_OWNERS = 2  # the priority of a claim that cancels; an owner that has lost its claim comes back with 1


class RunFailed(HawserError):
    """A run has failed. It continues when somebody answers ``again``."""

    code = "run_failed"
    advice = "To repeat the failed step, answer the run with: again"


class RunCancelled(HawserError):
    """A run was cancelled, and has no result."""

    code = "run_cancelled"

    @classmethod
    def of(cls, id: str, state: Mapping[str, Any]) -> RunCancelled:  # noqa: A002
        """Return the error for the state of a cancelled run."""
        return cls(f"run {id!r} was cancelled{': ' if state['cancelled'] else ''}{state['cancelled']}")


@dataclass(frozen=True)
class RunStatus:
    """How a run stands. ``str()`` tells it to people."""

    id: str
    workflow: str
    state: str
    """``"open"``, ``"sleeping"`` until a time, ``"waiting"`` for a person, ``"failed"``, ``"done"`` or ``"cancelled"``."""
    owner: str
    """The process that does it, empty for none."""
    updated_at: datetime.datetime
    wakes_at: datetime.datetime | None
    """When it continues by itself, if it sleeps or its question has a timeout."""
    reason: str
    """Why it has failed or was cancelled."""
    questions: Mapping[str, Sequence[Any]]
    """Its open questions, each with its choices."""
    steps: Mapping[str, str]
    """The steps that have come up and not ended, each with how it stands."""

    def __str__(self) -> str:
        head = f"run {self.id!r} of {self.workflow} is {self.state}"
        if self.owner or self.state == "open":
            head += f", in {self.owner}" if self.owner else ", and no worker has it"
        head += f" until {self.wakes_at:%Y-%m-%d %H:%M:%S} UTC" if self.wakes_at else ""
        head += f": {self.reason}" if self.reason and self.state == CANCELLED else ""
        return "\n    ".join([head, *(f"step {key!r} {how}" for key, how in self.steps.items()), *self._asked()])

    def _asked(self) -> Iterator[str]:
        for text, choices in self.questions.items():
            yield f"{text} ({', '.join(map(str, choices))})" if choices else text


def status(id: str, *, hawser: Hawser | None = None) -> RunStatus:  # noqa: A002
    """Return how a run stands."""
    agent = agent_of(id, hawser)
    return _status(agent, *_newest(agent))


def list(prefix: str = "", *, ended: bool = False, hawser: Hawser | None = None) -> Iterator[RunStatus]:  # noqa: A001
    """Yield how the runs stand whose ids begin with the segments in ``prefix``. ``ended`` adds those that are done or cancelled."""
    hawser = client_of(hawser)
    for found in hawser.agents((PREFIX + prefix).rstrip("/")):
        state = found.version.labels.get(STATUS) if found.version else None
        if found.version and state and (ended or state not in (DONE, CANCELLED)):
            with contextlib.suppress(NotFound):
                yield _status(hawser.agent(found.name), found.version, found.owner)


def result(id: str, *, timeout: float | None = None, hawser: Hawser | None = None) -> Any:  # noqa: A002
    """Wait until a run is done, and return its result. A value whose class this process lacks comes as JSON.

    It raises :class:`durable.RunFailed` or :class:`durable.RunCancelled` if the run has no result to wait for.
    After ``timeout`` seconds it raises TimeoutError, which tells how the run stands.
    """
    return await_result(id, timeout, hawser, waits_for_again=False)


def await_result(id: str, timeout: float | None, hawser: Hawser | None, *, waits_for_again: bool) -> Any:  # noqa: A002
    """Do what :func:`result` does. With ``waits_for_again`` a failure is logged, and the wait goes on."""
    if timeout is not None and not (isinstance(timeout, (int, float)) and timeout >= 0):
        raise Invalid(f"timeout must be a number of seconds from 0 on, not {timeout!r}")
    agent, end = agent_of(id, hawser), now() + (math.inf if timeout is None else timeout)
    told = 0  # the last version that the log has named
    quiet = now() + SILENT if timeout is None else math.inf  # until when the wait says nothing

    def patience(version: Version, owner: str) -> float:
        nonlocal told, quiet
        if version.labels.get(STATUS) in (DONE, CANCELLED):
            return 0
        if version.labels.get(STATUS) == WAITING and version.number != told:
            found, told = _status(agent, version, owner), version.number
            has_failed = found.state == "failed"
            if has_failed and not waits_for_again:
                raise RunFailed(f"run {id!r} has failed: {found.reason}")
            log.log(logging.WARNING if has_failed else logging.INFO, "result() waits: %s", found)
            quiet = math.inf
        if now() >= quiet:
            quiet, is_left = math.inf, version.labels.get(STATUS) == OPEN and not owner
            log.log(logging.WARNING if is_left else logging.INFO, "result() waits: %s", _status(agent, version, owner))
        if (left := end - now()) <= 0:
            raise TimeoutError(f"there is no result after {timeout:g} s: {_status(agent, version, owner)}")
        return min(left, max(quiet - now(), 0.001))

    wait_for(agent, patience)
    state = agent.load()
    if "cancelled" in state:
        raise RunCancelled.of(id, state)
    return Values().unpack("result", state, strict=False)


def cancel(id: str, *, reason: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """End a run for good. When this call returns, no further step or attempt begins.

    Steps that run are cancelled if they are coroutines without ``once``. The others go on to their end.
    """
    agent = agent_of(id, hawser)
    while (state := _newest(agent)[0].labels.get(STATUS)) not in (DONE, CANCELLED):
        with contextlib.suppress(OwnershipLost), _taken(agent) as own:
            journal = Journal(own)
            with contextlib.closing(journal.claim):
                if "result" not in journal.about:
                    journal.about.setdefault("cancelled", printable(reason))
                    for question in journal.open_questions():
                        journal.forget(question)
                    journal.claim.linger = 10  # the caller hears of an outage
                    journal.save()
    if state == DONE:
        raise Invalid(f"run {id!r} is done, and cannot be cancelled")


@contextlib.contextmanager
def _taken(agent: Agent) -> Iterator[Owned]:
    """Own a run for the time of a block. Its owner has to hand it over."""
    hold = Hold(agent._db, "claims", agent.name, TTL, {"priority": ABOVE_OWNERS})
    hold._instance = f"cancel-{secrets.token_hex(8)}"  # the owner may be this process
    try:
        seconds = 0.0
        while not hold.fence:
            try:
                hold._wait(now() + seconds)
            except Busy:
                seconds = TTL
                try:
                    agent._db.call(
                        "POST", "handover/" + agent.name, body=b'{"to":"%s","reason":"cancelled"}' % hold._instance.encode()
                    )
                except HawserError as error:
                    if error.code not in ("fenced", "not_found", "refused", "outcome_unknown"):  # the owner has changed meanwhile
                        raise
        yield Owned(agent._db, hold)
    finally:
        hold.release()


def wait_for(agent: Agent, patience: Callable[[Version, str], float]) -> None:
    """Wait until ``patience`` returns 0 or less. It gets a run's newest version and owner, and returns seconds."""
    while True:
        with agent._db.watch(agent.name, kinds=["VERSION_SAVED", "AGENT_DELETED"]) as events:
            while (seconds := patience(*_newest(agent))) > 0:
                timer = threading.Timer(min(seconds, MOST_TIMER), events.close)
                timer.daemon = True
                timer.start()
                try:
                    if next(events, None) is None:
                        break
                finally:
                    timer.cancel()
            else:
                return


def _newest(agent: Agent) -> tuple[Version, str]:
    """Return the newest version of a run, and its owner."""
    with contextlib.suppress(NotFound):
        found = agent.show()
        if found.version:
            if STATUS not in found.version.labels:
                raise Invalid(f"agent {agent.name!r} is no durable run")
            return found.version, found.owner
    raise NotFound(f"there is no run {agent.name.removeprefix(PREFIX)!r}")


def _status(agent: Agent, version: Version, owner: str) -> RunStatus:
    state, wake = version.labels[STATUS], wake_of(version.labels)
    found = {} if state == DONE else agent.load()
    questions = {text: asked.get("choices", []) for text, asked in found.get("questions", {}).items() if "answer" not in asked}
    steps = {key: step for key, step in found.get("steps", {}).items() if "began" in step or state != CANCELLED}
    failures = [text for text in questions if text.startswith(FAILED) or text == DIED] if state == WAITING else []
    return RunStatus(
        id=agent.name.removeprefix(PREFIX),
        workflow=version.labels[WORKFLOW].removeprefix(TAG).removeprefix(":"),
        state="failed" if failures else state,
        owner=owner,
        updated_at=version.created_at,
        wakes_at=_moment(wake) if 0 < wake < math.inf else None,
        reason=failures[0].removeprefix(FAILED).removesuffix(". Try it again?") if failures else found.get("cancelled", ""),
        questions=questions,
        steps={key: _how(record) for key, record in steps.items() if not has_outcome(record)},
    )


def _how(record: Mapping[str, Any]) -> str:
    """Return how a step without an outcome stands."""
    if "began" in record:
        return f"has begun attempt {record.get('failures', 0) + 1}"
    waits = f"waits until {_moment(record['next']):%Y-%m-%d %H:%M:%S} UTC" if record.get("next", 0) > time.time() else "is due"
    return f"{waits}; attempt {record['failures']} has failed: {record['last']}" if "last" in record else waits


def _moment(seconds: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc)
