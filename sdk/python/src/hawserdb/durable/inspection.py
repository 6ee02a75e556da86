# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads runs from outside: their status, lists of them, and their results."""

from __future__ import annotations

import contextlib
import datetime
import json
import logging
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._base.errors import HawserError, Invalid, NotFound
from .._base.monotonic import now
from .._base.version import Version
from .._client.client import Hawser, client_of
from .._codec.values import Values
from .._engine import kinds
from .._engine.records import (
    StepRecord,
    has_child,
    has_due_time,
    has_lost_result,
    has_open_attempt,
    has_outcome,
    is_receive,
    was_cancelled,
)
from .._engine.state import RunState, StoredRun, awaits_sources, has_answer, is_cancelled
from .._leases.hold import LOG_WAIT_AFTER
from .._store.agent import Agent
from .._tasks.waits import block
from ._journal.claim import log
from ._journal.journal import (
    CANCELLED,
    CANCELLING,
    DONE,
    NOTICE,
    OPEN,
    PREFIX,
    SLEEPING,
    STATUS,
    UNREAD,
    WAITING,
    WORKFLOW,
    agent_of,
    as_stored_run,
    display_name,
    load_run,
    wake_of,
)
from ._journal.pages import steps_in
from ._journal.running import has_running_steps
from ._journal.wait import newest as newest
from ._journal.wait import wait_for


class RunFailed(HawserError):
    """A run has failed. It continues after :func:`durable.retry`, or the answer ``again``."""

    code = "run_failed"
    advice = "To retry the failed step, answer the run with: again"


class RunCancelled(HawserError):
    """A run was cancelled, and has no result."""

    code = "run_cancelled"

    @classmethod
    def of(cls, id: str, state: RunState) -> RunCancelled:  # noqa: A002
        """Return the error for the state of a cancelled run."""
        reason = state["cancelled"]
        return cls(f"run {id!r} was cancelled{': ' if reason else ''}{reason}")


@dataclass(frozen=True)
class RunStatus:
    """The status of a run. ``str()`` formats it for people."""

    id: str
    workflow: str
    state: str
    """``"open"``, ``"sleeping"`` until a time, a message or the end of a child, ``"waiting"`` for a
    person, ``"failed"``, ``"done"`` or ``"cancelled"``. A cancelled run whose cleanup steps have
    not ended is ``"cancelling"``."""
    owner: str
    """The process that executes the run, or an empty string."""
    updated_at: datetime.datetime
    wakes_at: datetime.datetime | None
    """When the run continues by itself, if it sleeps or its question has a timeout."""
    reason: str
    """Why the run has failed or was cancelled."""
    questions: Mapping[str, Sequence[Any]]
    """The run's open questions, each with its choices."""
    steps: Mapping[str, str]
    """The steps that the run has reached and not ended, each with a description of its state."""
    unread: int = 0
    """The number of messages that the run has never received, if it is done or cancelled."""
    tags: tuple[str, ...] = ()
    """The run's tags, sorted."""
    advice: str = ""
    """The likely cause and its remedy, if a replay differs from the records."""

    def __str__(self) -> str:
        head = f"run {self.id!r} of {self.workflow} is {self.state}"
        if self.owner or self.state == "open":
            head += f", in {self.owner}" if self.owner else ", and no worker is executing it"
        head += f" until {self.wakes_at:%Y-%m-%d %H:%M:%S} UTC" if self.wakes_at else ""
        head += f": {self.reason}" if self.reason and self.state in (CANCELLED, CANCELLING) else ""
        if self.unread:
            head += f", with {self.unread} unread message{'s' * (self.unread > 1)}"
        steps = [f"step {key!r} {how}" for key, how in self.steps.items()]
        return "\n    ".join([head, *steps, *self._asked()])

    def _asked(self) -> Iterator[str]:
        for text, choices in self.questions.items():
            yield f"{text} ({', '.join(map(str, choices))})" if choices else text
        if self.advice:
            yield self.advice


def status(id: str, *, hawser: Hawser | None = None) -> RunStatus:  # noqa: A002
    """Return the status of a run.

    Args:
        id: The id of the run.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Returns:
        The status at this moment.

    Raises:
        NotFound: There is no such run.
    """
    agent = agent_of(id, hawser)
    return _status(agent, *newest(agent))


def list(  # noqa: A001
    prefix: str = "",
    *,
    ended: bool = False,
    tags: Iterable[str] | None = None,
    hawser: Hawser | None = None,
) -> Iterator[RunStatus]:
    """List the runs that have not ended.

    Args:
        prefix: The first segments of their ids: ``shop`` finds ``shop/17``, but not ``shop-17``.
        ended: Also list the runs that are done or cancelled.
        tags: One to four tags that the runs must all have; see
            :meth:`durable.WorkflowFunction.with_tags`.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Yields:
        The status of each run, in the order of the ids. With ``tags``, the newest run is first.
    """
    if not isinstance(prefix, str):
        raise TypeError(
            f"the prefix must be a string with the first segments of the run ids, "
            f"such as 'shop', not {prefix!r}"
        )
    hawser = client_of(hawser)
    for found in hawser.agents((PREFIX + prefix).rstrip("/"), tags=tags):
        state = found.version.labels.get(STATUS) if found.version else None
        if found.version and state and (ended or state not in (DONE, CANCELLED)):
            with contextlib.suppress(NotFound):
                yield _status(hawser.agent(found.name), found.version, found.owner)


def result(id: str, *, timeout: float | None = None, hawser: Hawser | None = None) -> Any:  # noqa: A002
    """Wait until a run is done, and return its result.

    Args:
        id: The id of the run.
        timeout: The most seconds to wait.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Returns:
        The result. A value whose class this process lacks is returned as JSON.

    Raises:
        NotFound: There is no such run.
        RunFailed: The run has failed.
        RunCancelled: The run was cancelled.
        TimeoutError: The timeout has passed. The message describes the run's status.
    """
    return block(await_result(id, timeout, hawser, waits_for_again=False))


async def await_result(
    id: str,  # noqa: A002
    timeout: float | None,
    hawser: Hawser | None,
    *,
    waits_for_again: bool,
) -> Any:
    """Wait until a run is done, and return its result, like :func:`result`.

    With ``waits_for_again``, a failure of the run is only logged, and the wait continues.
    """
    if timeout is not None and not (isinstance(timeout, (int, float)) and timeout >= 0):
        raise Invalid(f"timeout must be a non-negative number of seconds, not {timeout!r}")
    agent, end = agent_of(id, hawser), now() + (math.inf if timeout is None else timeout)
    logged = 0  # the number of the last version whose status was logged
    # The monotonic time at which the wait logs the run's status, unless it has done so already.
    quiet = now() + LOG_WAIT_AFTER if timeout is None else math.inf

    def remaining(version: Version, owner: str) -> float:
        nonlocal logged, quiet
        if version.labels.get(STATUS) in (DONE, CANCELLED):
            return 0
        if version.labels.get(STATUS) == WAITING and version.number != logged:
            found, logged = _status(agent, version, owner), version.number
            has_failed = found.state == "failed"
            if has_failed and not waits_for_again:
                raise RunFailed(f"run {id!r} has failed: {found.reason}")
            log.log(
                logging.WARNING if has_failed else logging.INFO, "result() is waiting: %s", found
            )
            quiet = math.inf
        if now() >= quiet:
            quiet = math.inf
            lacks_worker = version.labels.get(STATUS) == OPEN and not owner
            level = logging.WARNING if lacks_worker else logging.INFO
            log.log(level, "result() is waiting: %s", _status(agent, version, owner))
        left = end - now()
        if left <= 0:
            raise TimeoutError(f"no result after {timeout:g} s: {_status(agent, version, owner)}")
        return min(left, max(quiet - now(), 0.001))

    sent = await wait_for(agent, remaining, while_open=max(min(end, quiet) - now(), 0))
    state = as_stored_run(json.loads(sent)) if sent else load_run(agent)
    if is_cancelled(state):
        raise RunCancelled.of(id, state)
    return Values().unpack("result", state, strict=False)


def _status(agent: Agent, version: Version, owner: str) -> RunStatus:
    state = version.labels[STATUS]
    found: StoredRun = {} if state == DONE else load_run(agent)
    wake = wake_of(version.labels)
    if state == SLEEPING and awaits_sources(found):
        # The run waits for a message or a child run. Its wake label may hold the time of an
        # internal poll of its children, so show the deadline of the wait instead.
        wake = found["waits"].get("until", math.inf)
    questions = found.get("questions", {})
    failure = kinds.open_failure(questions) if state == WAITING else ""
    if failure:
        shown_state, reason = "failed", kinds.reason_of(failure, questions[failure])
    else:
        is_cancelling = CANCELLING in version.labels and state != WAITING
        shown_state, reason = CANCELLING if is_cancelling else state, found.get("cancelled", "")
    steps = _steps_in_progress(agent, found, was_run_cancelled=state == CANCELLED)
    buffered = int(version.labels.get(UNREAD, len(found.get("inbox", ()))))
    return RunStatus(
        id=agent.name.removeprefix(PREFIX),
        workflow=display_name(version.labels[WORKFLOW]),
        state=shown_state,
        owner=owner,
        updated_at=version.created_at,
        wakes_at=_moment(wake) if 0 < wake < math.inf else None,
        reason=reason,
        questions={
            text: each.get("choices", [])
            for text, each in questions.items()
            if not has_answer(each)
        },
        steps=steps,
        tags=version.tags,
        unread=buffered + _count_inbox(agent) if state in (DONE, CANCELLED) else 0,
        advice=kinds.advice_for(questions),
    )


def _steps_in_progress(agent: Agent, run: StoredRun, *, was_run_cancelled: bool) -> dict[str, str]:
    """Return a description of each operation that a run has begun and not ended, by key."""
    shown = {
        key: _describe(record, agent._db._clock())
        for key, record in steps_in(run.get("steps", {})).items()
        if _is_in_progress(record) and (has_open_attempt(record) or not was_run_cancelled)
    }
    if shown and was_run_cancelled and not has_running_steps(agent):
        return dict.fromkeys(shown, "was interrupted, and has no recorded outcome")
    return shown


def _count_inbox(agent: Agent) -> int:
    """Return the number of messages for a finished run that are still in the cluster's inbox."""
    count = after = 0
    while True:
        response = agent._db.call("GET", "messages/" + agent.name, query={"after": after})
        page = response.json()["messages"]
        if not page:
            return count
        count += sum(NOTICE not in message["labels"] for message in page)
        after = page[-1]["number"]


def _is_in_progress(record: StepRecord) -> bool:
    is_attempting = has_open_attempt(record) or has_lost_result(record)
    is_waiting = has_due_time(record) or has_child(record) or is_receive(record)
    has_ended = has_outcome(record) or was_cancelled(record)
    return (is_attempting or is_waiting) and not has_ended


def _describe(record: StepRecord, moment: float) -> str:
    """Return a description of an unfinished operation at the cluster's time ``moment``."""
    if has_open_attempt(record):
        return f"has begun attempt {record.get('failures', 0) + 1}"
    if has_child(record):
        return f"waits for run {record['child']!r}"
    if is_receive(record):
        return "waits for a message"
    due = record.get("next", 0)
    waits = f"waits until {_moment(due):%Y-%m-%d %H:%M:%S} UTC" if due > moment else "is due"
    if "last" in record:
        return f"{waits}; attempt {record['failures']} has failed: {record['last']}"
    return waits


def _moment(seconds: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC)
