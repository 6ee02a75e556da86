# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Changes runs from outside: answers, retries and cancellation."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from .._values import printable
from ..agent import Agent, Owned
from ..client import Hawser, client_of
from ..errors import Busy, HawserError, Invalid, NotFound, OwnershipLost
from ..hold import TTL, Hold, now
from . import inspection
from .claim import log
from .journal import CANCELLED, CANCELLING, DONE, STATUS, Journal, agent_of, check_is_run, values_of

ABOVE_OWNERS = 2  # the priority of a claim that cancels; an owner that has lost its claim comes back with 1
SAVE_TIMEOUT = 10  # seconds after which the caller gets the error of an outage

Questions = Mapping[str, Mapping[str, Any]]


def answer(id: str, value: Any, *, question: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """Answer one question of a run, so that a worker continues the run.

    The answer applies only to a question that is open at the moment of the call. If steps of the run are
    still running, the call waits for them.

    Args:
        id: The id of the run.
        value: The answer.
        question: The text of the question, or its first words. It is needed if several questions are open.
            With the whole text, a repeated call cannot answer a later question.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: No open question matches, several do, or the value is not among the choices.
    """
    _answer(id, value, hawser, lambda questions: _choose(id, questions, question))


def _choose(run_id: str, questions: Questions, beginning: str) -> str:
    """Return the open question that starts with ``beginning``. Raise Invalid unless exactly one matches."""
    open_questions = [text for text, record in questions.items() if "answer" not in record]
    if not open_questions:
        raise Invalid(f"run {run_id!r} has no open questions")
    if beginning and beginning in questions and beginning not in open_questions:
        raise Invalid(f"question {beginning!r} of run {run_id!r} is already answered; open questions: {' | '.join(open_questions)}")
    found = [beginning] if beginning in open_questions else [text for text in open_questions if text.startswith(beginning)]
    if len(found) != 1:
        asked = " | ".join(open_questions)
        which = f"begin with {beginning!r}" if beginning else "are open"
        raise Invalid(f"{len(found)} questions of run {run_id!r} {which}; specify one of: {asked}")
    return found[0]


def _answer(run_id: str, value: Any, hawser: Hawser | None, choose: Callable[[Questions], str]) -> None:
    """Choose one of a run's open questions, wait for the claim, and answer the question if it is still open."""
    agent = agent_of(run_id, hawser)
    if (state := agent.load(default=None)) is None:
        raise NotFound(f"run {run_id!r} not found")
    check_is_run(agent.name, state)
    question = choose(state["questions"])
    if any("began" in record for record in state["steps"].values()) and (owner := agent.show().owner):
        log.info("waiting for %s to finish the steps of run %r before answering", owner, run_id)
    with agent.claim() as own, contextlib.closing((journal := Journal(own)).claim):
        choices = journal.open_questions().get(question)
        if choices is None or journal.questions[question].get("id") != state["questions"][question].get("id"):
            raise Invalid(f"run {run_id!r} no longer asks {question!r}; the question was answered or withdrawn")
        kept = values_of(journal.format).pack("answer", value, "the answer")
        if choices and kept["answer"] not in choices:
            raise Invalid(f"{value!r} is not a valid answer to {question!r}; choose one of: {', '.join(map(str, choices))}")
        journal.note(question, kept)
        journal.claim.linger = SAVE_TIMEOUT
        journal.save()


def retry(id: str, *, hawser: Hawser | None = None) -> None:  # noqa: A002
    """Continue a failed run. Only the step that raised the error is repeated.

    Args:
        id: The id of the run.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: The run has not failed. A step whose outcome is unknown needs :func:`durable.answer`.
    """

    def choose(questions: Questions) -> str:
        for text, record in questions.items():
            if inspection.is_failure(text, record.get("choices", ())):
                return text
        raise Invalid(f"run {id!r} has not failed, so there is nothing to retry")

    _answer(id, "again", hawser, choose)


def cancel(id: str, *, reason: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """End a run permanently. When this call returns, no further step begins, except those of :meth:`durable.Run.on_cancel`.

    Running steps are cancelled if they are coroutines without ``once``. The others finish, and are recorded.

    Args:
        id: The id of the run. Cancelling it twice is harmless.
        reason: A note for the run's status.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: The run is done.
    """
    agent = agent_of(id, hawser)
    while (labels := inspection.newest(agent)[0].labels)[STATUS] not in (DONE, CANCELLED) and CANCELLING not in labels:
        with contextlib.suppress(OwnershipLost), _claimed(agent) as own, contextlib.closing((journal := Journal(own)).claim):
            if "result" not in journal.about:
                if "cancelled" not in journal.about:
                    for question in journal.open_questions():
                        journal.forget(question)
                journal.about.setdefault("cancelled", printable(reason))
                journal.claim.linger = SAVE_TIMEOUT
                journal.save()
    if labels[STATUS] == DONE:
        raise Invalid(f"run {id!r} is done and cannot be cancelled")


def retry_all(prefix: str, *, hawser: Hawser | None = None) -> list[str]:
    """Continue all failed runs below a prefix. Runs that wait for any other answer stay as they are.

    Args:
        prefix: The first segments of their ids. An empty prefix means all runs.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Returns:
        The ids of the runs that were retried.
    """
    return [*retry_each(prefix, client_of(hawser))]


def cancel_all(prefix: str, *, reason: str = "", hawser: Hawser | None = None) -> list[str]:
    """Cancel all runs below a prefix that have not ended.

    Args:
        prefix: The first segments of their ids.
        reason: A note for the status of each run.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Returns:
        The ids of the runs that were cancelled.

    Raises:
        Invalid: The prefix is empty.
    """
    return [*cancel_each(prefix, reason, client_of(hawser))]


def retry_each(prefix: str, hawser: Hawser) -> Iterator[str]:
    """Retry the failed runs below a prefix, and yield the id of each."""
    failed = (run.id for run in inspection.list(prefix, hawser=hawser) if run.state == "failed")
    return _change_each(failed, lambda run_id: retry(run_id, hawser=hawser))


def cancel_each(prefix: str, reason: str, hawser: Hawser) -> Iterator[str]:
    """Cancel the runs below a prefix, and yield the id of each."""
    if not prefix or not prefix.strip("/"):
        raise Invalid("an empty prefix would cancel every run; specify at least the first segment of the run ids")
    active = (run.id for run in inspection.list(prefix, hawser=hawser) if run.state != CANCELLING)
    return _change_each(active, lambda run_id: cancel(run_id, reason=reason, hawser=hawser))


def _change_each(run_ids: Iterable[str], change: Callable[[str], None]) -> Iterator[str]:
    for run_id in run_ids:
        try:
            change(run_id)
        except (Invalid, NotFound) as error:  # the run has changed since it was listed
            log.warning("skipping run %r: %s", run_id, error)
        else:
            yield run_id


@contextlib.contextmanager
def _claimed(agent: Agent) -> Iterator[Owned]:
    """Own a run for the duration of a block, after taking it from its owner."""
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
