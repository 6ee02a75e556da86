# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Changes runs from outside: answers, messages, retries and cancellation."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from .._base.errors import Busy, HawserError, Invalid, NotFound, OwnershipLost
from .._base.monotonic import now
from .._base.tags import Tagging
from .._client.client import Hawser, client_of
from .._codec import state as _state
from .._codec.values import printable
from .._engine import kinds
from .._engine.records import has_child, has_failed, has_open_attempt
from .._engine.state import (
    Question,
    Questions,
    StoredRun,
    has_answer,
    has_ended,
    is_cancelled,
    is_done,
)
from .._leases.hold import TTL, Hold
from .._store.agent import Agent, Owned
from .._store.step import current_scope
from . import inspection
from ._journal.claim import MIN_PAUSE, log
from ._journal.journal import (
    CANCELLED,
    CANCELLING,
    CLEANED,
    DONE,
    FORMAT,
    MESSAGE_ID,
    OPEN,
    PREFIX,
    STATUS,
    TYPED,
    Journal,
    agent_of,
    answer_of,
    check_is_run,
    children_of,
    find_run,
    format_of,
    is_retried,
    labels_of,
    load_run,
    message_ids,
    values_of,
)
from ._journal.pages import steps_in
from ._journal.records import encode
from .limit import limit_labels

# The priority with which cancel requests the ownership of a run. It must exceed 1, the priority
# with which a process reclaims a run that it has lost, so that cancel gets the run first.
ABOVE_OWNERS = 2
SAVE_TIMEOUT = 10  # the seconds for which a save waits for an unavailable cluster before it fails
# The number of parent runs that retry_all caches. Runs are listed by id, so siblings are adjacent.
CACHED_PARENTS = 64


def answer(id: str, value: Any, *, question: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """Answer one question of a run, so that a worker continues the run.

    The answer applies only to a question that is open at the moment of the call. If steps of the
    run are still running, the call waits for them.

    Args:
        id: The id of the run.
        value: The answer.
        question: The text of the question, or its first words. It is needed if several questions
            are open. With the whole text, a repeated call cannot answer a later question.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: No open question matches, several do, or the value is not among the choices.
    """
    _answer(id, value, hawser, lambda questions: _choose(id, questions, question))


def _choose(run_id: str, questions: Questions, beginning: str) -> str:
    """Return the only open question that starts with ``beginning``, or raise Invalid."""
    open_questions = [text for text, record in questions.items() if not has_answer(record)]
    if not open_questions:
        raise Invalid(f"run {run_id!r} has no open questions")
    if beginning in open_questions:
        return beginning
    asked = " | ".join(open_questions)
    if beginning and beginning in questions:
        raise Invalid(
            f"question {beginning!r} of run {run_id!r} is already answered; open questions: {asked}"
        )
    found = [text for text in open_questions if text.startswith(beginning)]
    if len(found) != 1:
        which = f"begin with {beginning!r}" if beginning else "are open"
        raise Invalid(f"{len(found)} questions of run {run_id!r} {which}; specify one of: {asked}")
    return found[0]


def _answer(
    run_id: str, value: Any, hawser: Hawser | None, choose: Callable[[Questions], str]
) -> None:
    """Answer the question that ``choose`` selects.

    If a process is executing the run, wait until that process releases the run.
    """
    agent = agent_of(run_id, hawser)
    decoded = agent.load(default=None)
    if decoded is None:
        raise NotFound(f"run {run_id!r} not found")
    state = check_is_run(agent.name, decoded)
    question = choose(state["questions"])
    if not has_ended(state) and _answer_if_unowned(agent, state, question, value):
        return
    has_running_step = any(map(has_open_attempt, steps_in(state["steps"]).values()))
    owner = agent.show().owner if has_running_step else ""
    if owner:
        log.info("waiting for %s to finish the steps of run %r before answering", owner, run_id)
    with agent.claim() as own:
        journal = Journal(own)
        with contextlib.closing(journal.claim):
            is_open = question in journal.open_questions()
            chosen_id = state["questions"][question].get("id")
            if not is_open or journal.questions[question].get("id") != chosen_id:
                raise Invalid(
                    f"run {run_id!r} no longer asks {question!r}; "
                    "the question was answered or withdrawn"
                )
            journal.note(question, _pack_answer(value, question, journal.questions, journal.format))
            journal.claim.linger = SAVE_TIMEOUT
            journal.save()


def _answer_if_unowned(agent: Agent, state: StoredRun, question: str, value: Any) -> bool:
    """Save an answer without taking ownership of the run, and report whether that succeeded."""
    answered = _pack_answer(value, question, state["questions"], format_of(state))
    questions = state["questions"] | {question: answered}
    labels = labels_of(state["workflow"], OPEN)
    labels |= limit_labels(state, is_retried=is_retried(questions))
    return save_if_unowned(agent, encode({**state, "questions": questions}), labels)


def _pack_answer(value: Any, question: str, questions: Questions, run_format: int) -> Question:
    """Return a question's record with ``value`` as its answer.

    Raise Invalid if the question has choices and ``value`` is not among them.
    """
    packed = answer_of(values_of(run_format).pack("answer", value, "the answer"))
    choices = questions[question].get("choices")
    if choices and packed["answer"] not in choices:
        raise Invalid(
            f"{value!r} is not a valid answer to {question!r}; "
            f"choose one of: {', '.join(map(str, choices))}"
        )
    return kinds.answered(questions[question], packed)


def save_if_unowned(
    agent: Agent, state: bytes, labels: Mapping[str, str], tagging: Tagging | None = None
) -> bool:
    """Save a run's next version without taking ownership, and report whether that succeeded.

    It is impossible if the run has an owner or has changed.
    """
    agent._claim_headers = {"Hawser-If-Unowned": "true"}
    try:
        agent._save_encoded(state, _state.JSON, labels=labels, tagging=tagging)
    except HawserError as error:
        if error.retry != "never" or isinstance(error, Invalid):
            raise
        return False
    finally:
        agent._claim_headers = {}
    return True


def send(id: str, value: Any, *, hawser: Hawser | None = None) -> None:  # noqa: A002
    """Send a message to a run, which reads it with :meth:`durable.Run.receive`.

    The call does not wait for the run. If a durable step sends the message, the run receives it
    once, even if the step is repeated.

    Args:
        id: The id of the run.
        value: The message, of up to 64 KiB. It keeps its types, as the result of a step does.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: The run has ended, or the value cannot be recorded.
        TooLarge: The message exceeds its limit.
        HawserError: With the code ``"overloaded"``, if the run's inbox is full.
    """
    agent = agent_of(id, hawser)
    payload = json.dumps(
        values_of(FORMAT).pack("result", value, "the message"),
        ensure_ascii=False,
        separators=(",", ":"),
    )
    data = payload.encode(errors="backslashreplace")
    with _message_id(agent, data) as message_id:
        status = inspection.newest(agent)[0].labels[STATUS]
        if status in (DONE, CANCELLED):
            if message_id and _has_message(agent, message_id):
                return  # an earlier attempt has sent the message, which may have ended the run
            raise Invalid(f"run {id!r} is {status} and receives no more messages")
        labels = {TYPED: "true", MESSAGE_ID: message_id} if message_id else {TYPED: "true"}
        try:
            agent.send(data, labels=labels)
        finally:
            if hawser is None:  # the client was created only for this call
                agent._db._sender.close()


@contextlib.contextmanager
def _message_id(recipient: Agent, data: bytes) -> Iterator[str]:
    """Yield the id that a message has in each attempt of the caller's durable step, or ""."""
    scope = current_scope()
    step = scope.step.identity() if scope else ""
    if not (scope and step):
        yield ""
        return
    content = recipient._db.namespace, recipient.name, hashlib.sha256(data).hexdigest()
    number = scope.occurrences.take(content)
    try:
        yield hashlib.sha256(ascii([step, scope.effect, content, number]).encode()).hexdigest()[:24]
    except BaseException:
        scope.occurrences.give_back(content, number)
        raise


def _has_message(run: Agent, message_id: str) -> bool:
    """Report whether a message with an id has reached a run that has ended."""
    after = 0
    while page := run._inbox(after, 0):
        if any(message.labels.get(MESSAGE_ID) == message_id for message in page):
            return True
        after = page[-1].number
    state = load_run(run)
    return message_id in message_ids(state, steps_in(state["steps"]))


def retry(id: str, *, hawser: Hawser | None = None) -> None:  # noqa: A002
    """Continue a failed run. Only the step that raised the error is repeated.

    Args:
        id: The id of the run.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: The run has not failed. A step whose outcome is unknown needs
            :func:`durable.answer`.
    """

    def choose(questions: Questions) -> str:
        if failure := kinds.open_failure(questions):
            return failure
        raise Invalid(f"run {id!r} has not failed, so there is nothing to retry")

    _answer(id, "again", hawser, choose)


def cancel(id: str, *, reason: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """End a run permanently.

    When this call returns, no further step begins, except those of :meth:`durable.Run.on_cancel`.
    Running steps are cancelled if they are coroutines without ``once``. The others finish, and are
    recorded. The run's children are cancelled too, and so are their children.

    Args:
        id: The id of the run. Cancelling it twice is harmless.
        reason: A note for the run's status.
        hawser: The client; by default one for ``$HAWSER_URL``.

    Raises:
        NotFound: There is no such run.
        Invalid: The run is done.
    """
    agent = agent_of(id, hawser)
    children = _cancel_one(agent, reason, cancel_children)
    if inspection.newest(agent)[0].labels[STATUS] == DONE:
        raise Invalid(f"run {id!r} is done and cannot be cancelled")
    # An earlier call may have cancelled the run, and died before it cancelled all children.
    cancel_trees(client_of(agent._db), children, _inherited(id, reason))


def _cancel_one(
    agent: Agent, reason: str, while_owned: Callable[[Journal], None] = lambda _: None
) -> list[str]:
    """Cancel a run unless it has ended, and return its children that may still be active."""
    while True:
        labels = inspection.newest(agent)[0].labels
        if labels[STATUS] in (DONE, CANCELLED) or CANCELLING in labels:
            break
        with contextlib.suppress(OwnershipLost), _claimed(agent) as own:
            journal = Journal(own)
            with contextlib.closing(journal.claim):
                if not is_done(journal.about):
                    journal.claim.linger = SAVE_TIMEOUT
                    _mark_cancelled(journal, reason)
                    while_owned(journal)
                    return journal.children_to_cancel
    if CLEANED in labels:
        return []
    return children_of(agent.name.removeprefix(PREFIX), load_run(agent))


def _mark_cancelled(journal: Journal, reason: str) -> None:
    if not is_cancelled(journal.about):
        for question in journal.open_questions():
            journal.forget(question)
    journal.about.setdefault("cancelled", printable(reason))
    journal.save()


def _inherited(parent: str, reason: str) -> str:
    return f"run {parent!r} was cancelled{': ' if reason else ''}{reason}"


def cancel_trees(hawser: Hawser, run_ids: Iterable[str], reason: str) -> None:
    """Cancel runs and all their descendants, parents first. Skip finished and missing runs."""
    pending = [*run_ids]
    seen = set(pending)
    while pending:
        with contextlib.suppress(NotFound, Invalid):
            children = [
                child
                for child in _cancel_one(agent_of(pending.pop(), hawser), reason)
                if child not in seen
            ]
            seen.update(children)
            pending += children


def cancel_children(journal: Journal) -> None:
    """Cancel the descendants of a cancelled run that this process owns, and record that."""
    if children := journal.children_to_cancel:
        cancel_trees(
            journal.claim.hawser, children, _inherited(journal.id, journal.about["cancelled"])
        )
        journal.forget_children()
        journal.save()


def propagate_cancellation(journal: Journal) -> None:
    """Cancel this process's run if its parent is cancelled, and then cancel its descendants.

    A parent records a child before it starts the child. So either the process that cancels the
    parent finds the child, or the child finds the cancellation here, before its first step.
    """
    parent = journal.parent
    if parent and "started_at" in parent and not has_ended(journal.about):
        agent = agent_of(parent["id"], journal.claim.hawser)
        with contextlib.suppress(NotFound, Invalid):
            labels = inspection.newest(agent)[0].labels
            may_be_cancelled = labels[STATUS] == CANCELLED or CANCELLING in labels
            state: StoredRun = load_run(agent) if may_be_cancelled else {}
            is_same_run = state.get("started_at", 0) == parent["started_at"]  # ids can be reused
            if is_cancelled(state) and is_same_run:
                _mark_cancelled(journal, _inherited(parent["id"], state["cancelled"]))
    cancel_children(journal)


def retry_all(prefix: str, *, hawser: Hawser | None = None) -> list[str]:
    """Continue all failed runs below a prefix. Runs that wait for another answer are unchanged.

    A failed child run is skipped if its error was already raised in its parent, or if the parent
    was deleted. If that error has made the parent fail, retrying the parent continues the child.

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
    read_parent = functools.lru_cache(CACHED_PARENTS)(functools.partial(_read_parent, hawser))

    def is_needed(run_id: str) -> bool:
        parent = (find_run(agent_of(run_id, hawser)) or {}).get("parent")
        # A run that was forked (copied) from a child run still has the original's link to the
        # parent, but is not a child itself.
        if not parent or parent["child"] != run_id:
            return True
        started_at, received = read_parent(parent["id"])
        if started_at is None or parent.get("started_at", started_at) != started_at:
            log.warning(
                "skipping run %r: its parent is gone, and may have handled the failure; "
                "retry the run by its id",
                run_id,
            )
            return False
        return run_id not in received

    # Choose all runs before retrying any. Retrying a parent erases the record of its child's
    # failure, which would change the result of is_needed for that child.
    return _change_each([*filter(is_needed, failed)], lambda run_id: retry(run_id, hawser=hawser))


def _read_parent(hawser: Hawser, run_id: str) -> tuple[float | None, set[str]]:
    """Return a run's start time, and the ids of the child runs whose errors were raised in it.

    The start time is None if the run no longer exists.
    """
    state = find_run(agent_of(run_id, hawser))
    if state is None or "steps" not in state:
        return None, set()
    records = steps_in(state["steps"]).values()
    failed = {record["child"] for record in records if has_child(record) and has_failed(record)}
    return state.get("started_at", 0), failed


def cancel_each(prefix: str, reason: str, hawser: Hawser) -> Iterator[str]:
    """Cancel the runs below a prefix, and yield the id of each."""
    if not prefix or not prefix.strip("/"):
        raise Invalid(
            "an empty prefix would cancel every run; "
            "specify at least the first segment of the run ids"
        )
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
    hold._instance = (
        f"cancel-{secrets.token_hex(8)}"  # must differ from the owner's id, even in one process
    )
    try:
        # The cluster hands a run over only to a client that is already waiting to claim it. The
        # first, short wait puts this client into that queue.
        seconds = MIN_PAUSE
        while not hold.fence:
            try:
                hold._wait(now() + seconds)
            except Busy:
                seconds = TTL
                try:
                    agent._db.call(
                        "POST",
                        "handover/" + agent.name,
                        body=b'{"to":"%s","reason":"cancelled"}' % hold._instance.encode(),
                    )
                except HawserError as error:
                    # These errors mean that the owner may have changed, so wait and try again.
                    if error.code not in ("fenced", "not_found", "refused", "outcome_unknown"):
                        raise
        yield Owned(agent._db, hold)
    finally:
        hold.release()
