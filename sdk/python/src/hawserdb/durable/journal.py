# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What is known of a run: its input, the records of its steps, and what it asks people."""

from __future__ import annotations

import contextlib
import json
import math
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

from .._values import Values
from ..agent import Agent, Owned
from ..client import Hawser, client_of
from ..errors import Busy, HawserError, Invalid, NotFound, OwnershipLost
from ..hold import now
from ..version import FINISHED
from .claim import LAST_PAUSE, Claim, log

PREFIX = "runs/"
FORMAT = 3  # of new runs; 0.1.0 wrote format 1, and 0.2.0 format 2
TAG = f"v{FORMAT}:"  # precedes the workflow's name in new runs, so that workers of earlier releases skip them
STATUS, WORKFLOW = "run", "workflow"  # labels of each version
WAKE = "wake"  # the label with the time at which a run that sleeps or waits goes on, in seconds since 1970
QUESTION, STEP, TIMED = "question", "step", "timed"  # labels by which the nodes tell people of questions and of steps that hang
LINE = 300  # bytes of such a label
OPEN, SLEEPING, WAITING, DONE, CANCELLED = "open", "sleeping", "waiting", "done", "cancelled"
OFFER = 3600.0  # seconds for which a process tries to record an outcome in a run that it has lost


def agent_of(id: str, hawser: Hawser | None) -> Agent:  # noqa: A002
    """Return the agent that keeps a run."""
    if not isinstance(id, str):
        raise TypeError(f"the first argument is the id of the run, a text such as 'order-17', not {id!r}")
    if not all(id.split("/")):
        raise Invalid(f"{id!r} is no id of a run: it is empty, or has a slash at either end or two together")
    return client_of(hawser).agent(PREFIX + id)


def labels_of(workflow: str, status: str, wake: float = math.inf) -> dict[str, str]:
    """Return the labels by which workers find a run."""
    more = {FINISHED: "true"} if status in (DONE, CANCELLED) else {WAKE: str(wake)} if wake < math.inf else {}
    return {STATUS: status, WORKFLOW: workflow, **more}


def line_of(text: str) -> str:
    """Return the beginning of a text as the value of a label."""
    line = " ".join("".join(c if c.isprintable() else " " for c in text[: 2 * LINE]).split()).encode()
    return line.decode() if len(line) <= LINE else line[: LINE - 3].decode(errors="ignore") + "..."


def wake_of(labels: Mapping[str, str]) -> float:
    """Return when a run is to be continued: 0 for now, infinity for never by itself. A node's answer leaves a stale WAKE."""
    status = labels.get(STATUS)
    return 0 if status == OPEN else float(labels.get(WAKE, "inf")) if status in (SLEEPING, WAITING) else math.inf


def is_old(workflow: str) -> bool:
    """Report whether commit bc06c10a has started a run. It knew workflows by bare names, and its workers take no others."""
    return ":" not in workflow


def has_outcome(record: Mapping[str, Any]) -> bool:
    """Report whether a step has ended."""
    return "result" in record or "error" in record


def is_old_record(record: Mapping[str, Any] | None) -> bool:
    """Report whether commit bc06c10a has recorded a step."""
    return record is not None and "lead" not in record


def in_doubt(key: str) -> str:
    """Return the question about a step whose attempt has no known end."""
    return f"Step {key!r} began, and nobody knows whether it happened. Answer with its result, or: again"


class Journal:
    """The state of a run that this process owns, for all threads.

    It is one JSON object. Changes are kept by the next save; saves that come while another one
    is under way go together. Nodes and older clients answer questions in it, so ``questions`` keeps its form.
    """

    def __init__(self, own: Owned) -> None:
        self.claim = Claim(own)
        found = own.load()
        if not isinstance(found, dict) or not {"workflow", "input", "steps", "questions"} <= found.keys():
            raise Invalid(f"agent {own.name!r} is no durable run")
        self._steps = {key: (step, _encode(key) + b":" + _encode(step)) for key, step in found.pop("steps").items()}
        self.questions: dict[str, dict[str, Any]] = found.pop("questions")
        self.about: dict[str, Any] = found
        """The workflow's name, its input, how its executions ended, and at the end its result."""
        self.is_old = is_old(found["workflow"])
        self.format: int = found.get("format", 1 if self.is_old else 2)
        """The stored format, which a run keeps for life."""
        if self.format > FORMAT:
            raise Invalid(f"run {own.name!r} has format {self.format}, and this package reads up to {FORMAT}; upgrade hawserdb")
        self._changing, self._saving = threading.Lock(), threading.Lock()
        self._changes = self._saved = 0
        self._status = OPEN, math.inf

    def step(self, key: str) -> dict[str, Any] | None:
        """Return the record of a step. Do not change it."""
        found = self._steps.get(key)
        return found[0] if found else None

    def steps(self) -> dict[str, dict[str, Any]]:
        """Return all records, in the order in which the steps ended."""
        with self._changing:
            return {key: step for key, (step, _) in self._steps.items()}

    def put(self, key: str, step: dict[str, Any], *, last: bool = False) -> None:
        """Replace the record of a step. With ``last`` it moves to the end."""
        data = _encode(key) + b":" + _encode(step)
        with self._changing:
            if last:
                self._steps.pop(key, None)
            self._steps[key] = (step, data)

    def ask(self, question: str, choices: Sequence[Any]) -> dict[str, Any]:
        """Return what is known of a question, and add it if it is new."""
        with self._changing:
            return self.questions.setdefault(question, {"choices": list(choices)} if choices else {})

    def note(self, question: str, known: dict[str, Any]) -> dict[str, Any]:
        """Replace what is known of a question, and return it."""
        with self._changing:
            self.questions[question] = known
            return known

    def forget(self, question: str) -> None:
        """Have a question come up again."""
        with self._changing:
            self.questions.pop(question, None)

    def open_questions(self) -> dict[str, Sequence[Any]]:
        """Return the questions that have no answer, with the answers from which to choose."""
        return {text: asked.get("choices", ()) for text, asked in self.questions.items() if "answer" not in asked}

    def save(self, status: str = "", wake: float = math.inf) -> None:
        """Save all changes so far, and a new status. The call waits for the cluster, as Claim.save does."""
        status = CANCELLED if "cancelled" in self.about else status  # also after a late receipt
        with self._changing:
            self._changes += 1
            change, self._status = self._changes, (status, wake) if status else self._status
        with self._saving:
            if self._saved >= change:
                return
            with self._changing:
                change, data, labels = self._changes, self._data(), self._labels()
            self.claim.save(data, labels)
            self._saved = change

    def _labels(self) -> dict[str, str]:
        status, wake = self._status
        labels = labels_of(self.about["workflow"], status, wake)
        if status == WAITING:
            labels[QUESTION] = line_of(" | ".join(self.open_questions()))
        elif status == OPEN and (running := {key: step for key, (step, _) in self._steps.items() if "began" in step}):
            untimed = [key for key, step in running.items() if TIMED not in step]
            labels |= {STEP: line_of(untimed[-1])} if untimed else {TIMED: "true"}
        return labels

    def _data(self) -> bytes:
        head = _encode({**self.about, "questions": self.questions})
        return head[:-1] + b',"steps":{' + b",".join(b"\n" + data for _, data in self._steps.values()) + b"}}"


def _encode(value: Mapping[str, Any] | str) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="backslashreplace")


def hand_in(lost: Claim, key: str, attempt: str, record: dict[str, Any]) -> None:
    """Record the outcome of an attempt in a run that this process has lost, unless the step has gone on since."""
    agent, since = lost.own._db.agent(lost.own.name), now()
    while now() < since + min(OFFER, lost.linger):
        try:
            state = agent.load()  # a look without a claim disturbs no owner
            if "result" in state or state["steps"].get(key, {}).get("began") != attempt:
                return
            with agent.claim(ttl=lost.own.hold.ttl, timeout=1, priority=1) as own:
                journal = Journal(own)
                if "result" not in journal.about and (journal.step(key) or {}).get("began") == attempt:
                    journal.put(key, record, last=True)
                    journal.forget(in_doubt(key))
                    with contextlib.closing(journal.claim):
                        journal.save(OPEN)
                return
        except (Busy, OwnershipLost):
            continue
        except HawserError as error:
            if error.retry == "never":
                break
            time.sleep(LAST_PAUSE)
    log.warning("run %r: the outcome of step %r could not be recorded", agent.name.removeprefix(PREFIX), key)


def answer(id: str, value: Any, *, question: str = "", hawser: Hawser | None = None) -> None:  # noqa: A002
    """Answer what a run asks, so that a worker continues it. ``question`` names one of several, by its first words."""
    agent = agent_of(id, hawser)
    try:
        info = agent.show()
    except NotFound:
        raise NotFound(f"there is no run {id!r}") from None
    if info.owner and info.version and info.version.labels.get(STATUS) == WAITING:
        log.info("the answer waits until %s has ended the steps of run %r", info.owner, id)
    with agent.claim() as own:
        journal = Journal(own)
        is_open = journal.open_questions()
        if not is_open:
            raise Invalid(f"run {id!r} asks nothing now")
        found = [question] if question in is_open else [text for text in is_open if text.startswith(question)]
        if len(found) != 1:
            asked = " | ".join(is_open)
            raise Invalid(f"{len(found)} questions of run {id!r} begin with {question!r}; name one of: {asked}")
        choices, kept = is_open[found[0]], Values(as_json=journal.is_old).pack("answer", value, "the answer")
        if choices and kept["answer"] not in choices:
            raise Invalid(f"{value!r} is no answer to {found[0]!r}; choose one of: {', '.join(map(str, choices))}")
        journal.questions[found[0]] = kept
        journal.claim.linger = 10  # the caller hears of an outage
        try:
            journal.save()
        finally:
            journal.claim.close()
