# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The stored state of a run: its input, the records of its steps, and its questions."""

from __future__ import annotations

import contextlib
import hashlib
import math
import secrets
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Protocol

from ..._base.errors import HawserError, Invalid, NotFound
from ..._base.monotonic import now
from ..._base.tracing import TraceContext
from ..._base.version import FINISHED
from ..._client.client import Hawser, client_of
from ..._codec.values import Values
from ..._engine import kinds
from ..._engine.journal import TIMED
from ..._leases.takeover import follows_expired_claim
from ..._store.agent import Agent, Owned
from ..._store.message import Messages
from ..._workers.queue import LISTEN, Grant
from ..limit import limit_labels
from .appends import Document
from .claim import Claim
from .pages import MAX_REPEATED, children_in
from .records import POSITIONS, Records, encode

PREFIX = "runs/"
FORMAT = 4  # the format of new runs; 0.1.0 wrote format 1, 0.2.0 format 2, and 0.3.0 format 3
LAYOUT = 3  # the field "format" of new runs: the oldest format whose packages can still answer and cancel them
TAG = f"v{FORMAT}:"  # precedes the workflow's name in new runs, so that workers of earlier releases skip them
TAGS = ("v3:", TAG)
STATUS, WORKFLOW = "run", "workflow"  # labels of each version
WAKE = "wake"  # the label with the time at which a run that sleeps or waits continues, in seconds since 1970
AT_ONCE = 0.0  # the wake time of a waiting run with unfinished steps, so that a worker continues it if its owner is gone
QUESTION, STEP = (
    "question",
    "step",
)  # with TIMED, labels from which the nodes raise signals for questions and hung steps
MAX_LABEL = 300  # max bytes of these labels
QUESTION_KIND = (
    "question_kind"  # the label with the kind of an open question; a failure takes precedence
)
OPEN, SLEEPING, WAITING, DONE, CANCELLED = "open", "sleeping", "waiting", "done", "cancelled"
MAX_DEATHS = 5  # consecutive processes that died while a run made no progress
SET_ASIDE = (
    f"The run was set aside: {MAX_DEATHS} processes in a row died or hung at the same place in it"
)
DIED = f"{SET_ASIDE}. Try it again?"
CANCELLING = "cancelling"  # the label of a cancelled run whose cleanup has not ended
CLEANED = "cleaned"  # the label of a cancelled run that has no cleanup left; the cancel of 0.2.0 does not set it
UNREAD = (
    "unread"  # the label of a run that is done, with the number of unread messages in its state
)
PARENT = "hawser.parent"  # the label of a finished child; retention keeps the child until the named agent has finished
NOTICE = "hawser.run-ended"  # the label of the message with which a child tells its parent that it has ended or failed
TYPED = (
    "hawser.run-value"  # the label of a message whose payload is a recorded value with its types
)
MAX_PARENT_ID = 300  # bytes of a parent's id in the id of its child
ANNOUNCED = "announced"  # the field with the questions that the output stream contains
STABLE = (
    "format",
    "workflow",
    "started_at",
    "trace",
    "input",
    "input_types",
    "keywords",
    "keywords_types",
    "detached",
    "asked",
    ANNOUNCED,
)
"""The fields that are stored before the steps. Only the journal may change them."""
SHORT_ATTEMPT = 0.1  # seconds for which the record of a running attempt may remain unsaved, apart from the monitor's tick
MAX_BUFFERED = (
    200  # messages that move from the inbox into the state before the workflow receives them
)


def agent_of(id: str, hawser: Hawser | None) -> Agent:  # noqa: A002
    """Return the agent that stores a run."""
    if not isinstance(id, str):
        raise TypeError(
            f"the first argument must be the run id, a string such as 'order-17', not {id!r}"
        )
    if not all(id.split("/")):
        raise Invalid(
            f"invalid run id {id!r}: must not be empty, start or end with a slash, or contain consecutive slashes"
        )
    return client_of(hawser).agent(PREFIX + id)


def labels_of(workflow: str, status: str, wake: float = math.inf) -> dict[str, str]:
    """Return the labels by which workers find a run."""
    labels = {STATUS: status, WORKFLOW: workflow}
    if status in (DONE, CANCELLED):
        labels[FINISHED] = "true"
    elif wake < math.inf:
        labels[WAKE] = str(wake)
    if status == CANCELLED and workflow.startswith(TAGS):
        labels[CLEANED] = "true"
    return labels


def untagged(workflow: str) -> str:
    """Return the stored name of a workflow without the tag of its format."""
    return (
        workflow[len(TAG) :] if workflow.startswith(TAGS) and workflow.count(":") > 1 else workflow
    )


def display_name(workflow: str) -> str:
    """Convert the stored name of a workflow to the form that users see."""
    return untagged(workflow).removeprefix(":")


def line_of(text: str) -> str:
    """Return the beginning of a text as the value of a label."""
    line = " ".join(
        "".join(c if c.isprintable() else " " for c in text[: 2 * MAX_LABEL]).split()
    ).encode()
    return (
        line.decode()
        if len(line) <= MAX_LABEL
        else line[: MAX_LABEL - 3].decode(errors="ignore") + "..."
    )


def wake_of(labels: Mapping[str, str]) -> float:
    """Return when a run is due: 0 for now, infinity for never. The WAKE label is stale after a node has stored an answer."""
    status = labels.get(STATUS)
    if status == CANCELLED and labels.get(WORKFLOW, "").startswith(TAGS) and CLEANED not in labels:
        return 0
    return (
        0
        if status == OPEN
        else float(labels.get(WAKE, "inf"))
        if status in (SLEEPING, WAITING)
        else math.inf
    )


def is_old(workflow: str) -> bool:
    """Report whether 0.1.0 started a run. That release identifies workflows by bare names, and takes no other runs."""
    return ":" not in workflow


def format_of(state: Mapping[str, Any]) -> int:
    """Return the stored format of a run."""
    stored = int(state.get("format", 1 if is_old(state["workflow"]) else 2))
    return FORMAT if stored == LAYOUT and state["workflow"].startswith(TAG) else stored


def values_of(
    run_format: int, edit_for_old_workers: Callable[[str, Any], Any] = lambda _, value: value
) -> Values:
    """Return the codec for the values of a run."""
    return (
        Values(keep_subclasses=True)
        if run_format >= 3
        else Values(as_json=run_format == 1, edit=edit_for_old_workers)
    )


def check_is_run(name: str, state: Any) -> None:
    """Raise Invalid unless a state is that of a run in a format that this package knows."""
    if (
        not isinstance(state, dict)
        or not {"workflow", "input", "steps", "questions"} <= state.keys()
    ):
        raise Invalid(f"agent {name!r} is not a durable run")
    if format_of(state) > FORMAT:
        raise Invalid(
            f"run {name!r} has format {format_of(state)}, but this package supports formats up to {FORMAT}; upgrade hawserdb"
        )


def failure_question(reason: str) -> str:
    """Return the question whether to retry a run that has raised an error."""
    return f"The run has failed: {reason}. Try it again?"


def child_prefix(parent: str) -> str:
    """Return how the ids of a run's children begin. A long id is shortened, so that children can nest to any depth."""
    name = parent.encode(errors="replace")
    if len(name) > MAX_PARENT_ID:
        return f"{name[: MAX_PARENT_ID - 17].decode(errors='ignore')}-{hashlib.sha256(name).hexdigest()[:16]}/"
    return parent + "/"


def children_of(run_id: str, state: Mapping[str, Any]) -> list[str]:
    """Return the runs that are cancelled together with a run. Those that a fork has inherited, or a cleanup started, are not."""
    children = () if "cleaning" in state else children_in(state)
    return [child for child in children if child.rpartition("/")[0] + "/" == child_prefix(run_id)]


def is_retried(questions: Mapping[str, Mapping[str, Any]]) -> bool:
    """Report whether a failed run has been answered, so that its next execution is a retry."""
    return any(
        "answer" in asked and kinds.is_failure(text, asked) for text, asked in questions.items()
    )


class Flushable(Protocol):
    """Output that must be stored before the next save."""

    def flush(self) -> None:
        """Wait until the output is stored."""


class Journal:
    """The state of a run that this process owns, for all threads.

    It is one JSON object, laid out as :mod:`.records` describes.

    Changes are kept by the next save; saves that come while another one
    is in flight are combined. Nodes and older clients answer questions in it, so ``questions`` keeps its form.
    """

    is_copy = False  # the journal of a dry run, which must not write to the run's stream

    def __init__(
        self, own: Owned, load: Callable[[], Any] | None = None, claim: Claim | None = None
    ) -> None:
        self.claim, self.clock = claim or Claim(own), own._db._clock
        found = (load or own.load)()
        check_is_run(own.name, found)
        if children := children_in(found):
            found["children"] = children
        else:
            found.pop("children", None)
        self._changed_children: dict[str, int | None] = dict(children)  # since the last page
        self._paged_children: set[str] = set()
        self._records = Records(
            found.pop("steps"), found.pop(POSITIONS, ()), may_reorder=format_of(found) >= 3
        )
        self.questions: dict[str, dict[str, Any]] = found.pop("questions")
        self.about: dict[str, Any] = found
        """The workflow's name, its input, how its executions ended, and at the end its result."""
        self.is_old = is_old(found["workflow"])
        self.format = format_of(found)
        """The stored format, which a run keeps for life."""
        self.workflow_name = display_name(found["workflow"])
        self.id = own.name.removeprefix(PREFIX)
        self.code = ""
        """The digest of the file of the workflow that executes the run."""
        self.streams_questions = False
        """Whether that workflow announces its questions in the output stream."""
        self.changing = threading.RLock()
        """Held during changes that a save must contain either all or none of."""
        self.consumed: list[int] = []
        """The messages that have moved from the inbox into the state. The next save consumes them."""
        self.last_message = 0  # the number of the last message that has moved
        self.stream: Flushable | None = None
        """The run's output stream, once this process has used it. Each save flushes it first."""
        self._saving = threading.Lock()
        self._has_notified = False
        self._changes = self._saved = 0
        self._status = OPEN, math.inf
        self._document = Document()  # the state as of the last save
        self._is_first_stale = (
            True  # whether the document lacks a change of the questions or the STABLE fields
        )
        self._last = b""  # the document's fields after the steps
        self._has_changed = False  # whether a record has changed since the last save
        self._may_skip_count = False  # see adopt
        self._has_expired: bool | None = (
            None  # whether an earlier claim has expired before any save; None if unknown
        )
        self._last_keys: Collection[str] = ()
        self._unsaved_attempt = (
            "",
            math.inf,
        )  # the key of an attempt that began without a save, and when it began

    @property
    def needs_cleanup(self) -> bool:
        """Whether the run was cancelled, and its cleanup steps have not all ended."""
        return "cancelled" in self.about and bool(self.about.get("cleanup"))

    @property
    def children_to_cancel(self) -> list[str]:
        """The children of a cancelled run that may not have been cancelled yet."""
        return children_of(self.id, self.about) if "cancelled" in self.about else []

    @property
    def parent(self) -> Mapping[str, Any] | None:
        """The record of the run that started this run as its child. A fork of a child has no parent."""
        parent = self.about.get("parent")
        return parent if parent and parent["child"] == self.id else None

    @property
    def is_buffer_full(self) -> bool:
        """Whether further messages have to stay in the inbox."""
        return len(self.about.get("inbox", ())) >= MAX_BUFFERED

    def step(self, key: str) -> dict[str, Any] | None:
        """Return the record of a step. Do not change it."""
        return self._records.get(key)

    def steps(self) -> dict[str, dict[str, Any]]:
        """Return all records, in the order in which the steps ended."""
        with self.changing:
            self.apply_order()
            return self._records.all()

    def steps_inside(self, outer: str) -> dict[str, dict[str, Any]]:
        """Return the records that a replay of the steps inside of a step needs, in order."""
        with self.changing:
            self.apply_order()
            return self._records.inside(outer)

    def put(
        self, key: str, step: dict[str, Any], *, last: bool = False, is_minor: bool = False
    ) -> None:
        """Replace the record of a step. With ``last`` it moves to the end. The next step does not wait to save a minor change."""
        with self.changing:
            if old := self._records.get(key):
                replaced = old.get("attached")
                if replaced is not None and replaced != step.get(
                    "attached"
                ):  # the attachments of other steps may refer to it
                    self.about["detached"] = [*self.about.get("detached", ()), replaced]
                    self._is_first_stale = True
                if "timers" in old:  # these timers belong to the run, not to the step
                    step = {**step, "timers": old["timers"] | step.get("timers", {})}
            self._records.put(key, step, last=last)
            self._has_changed |= not is_minor

    def set_child(self, child: str, notices: int | None) -> None:
        """Record the number of a child's notices, or with None that the child is no longer active."""
        with self.changing:
            self._changed_children[child] = notices
            if notices is not None:
                self.about.setdefault("children", {})[child] = notices
                return
            self.about.get("children", {}).pop(child, None)
            if child not in self._paged_children:
                del self._changed_children[child]

    def forget_children(self) -> None:
        """Record that no child is active."""
        with self.changing:
            for child in self.about.pop("children", ()):
                self.set_child(child, None)

    def keep_last(self, keys: Collection[str]) -> None:
        """Move the records of some steps to the end, when the order is next needed. The collection may change until then."""
        with self.changing:
            if keys is not self._last_keys:
                self.apply_order()
            self._last_keys = keys

    def apply_order(self) -> None:
        """Move the records that were passed to :meth:`keep_last`."""
        with self.changing:
            keys, self._last_keys = [*self._last_keys], ()
            self._records.move_to_end(keys)

    def adopt(self, grant: Grant) -> None:
        """Let a claim from a queue do the work of the saves that would begin and end an execution. Call it before any change."""
        self.claim.can_end_lease = True
        is_open = grant.version.labels.get(STATUS) == OPEN
        if (
            grant.reason == "expired" or not grant.failures
        ):  # otherwise a worker that declined the run has cleared the reason
            self._has_expired = is_open and grant.reason == "expired"
        if is_open and not grant.failures:
            self._update_document()
            self.claim.proved_at = grant.since
            self._may_skip_count = True

    def deaths(self) -> int:
        """Return the number of consecutive executions that died without progress. The last may have died before any save."""
        if starts := int(self.about.get("starts", 0)):
            return starts
        if self._has_expired is None:
            return int(follows_expired_claim(self.claim.own.hold))
        return int(self._has_expired)

    def count_start(self, starts: int) -> bool:
        """Record the number of executions without progress, and report whether that needed a save.

        The first execution under an adopted claim needs none. If its process dies, the next owner finds the expired claim.
        """
        with self.changing:
            is_skipped = self._may_skip_count and starts == 1 and self._last == self._encode_last()
            self.about["starts"], self._may_skip_count, self._has_expired = starts, False, False
            if is_skipped:
                self._last = self._encode_last()
                return False
        self.save()
        return True

    def begin_without_save(self, key: str, step: dict[str, Any]) -> bool:
        """Put the record of a new step's first attempt, if the last save can take the place of a save of that record.

        That is so if the save has just proved the ownership and contains all changes. The record must also be needed neither
        by the cleanup of a cancelled run nor to find the step at which processes die. Report whether the record was put.
        """
        with self.changing:
            if (
                self.format < 3
                or self._has_changed
                or self._saving.locked()
                or self._records.get(key)
                or self.about.get("cleanup")
                or self.about.get("starts", 0) > 1
                or not self.claim.is_fresh()
                or self._is_first_stale
                or self._last != self._encode_last()
            ):
                return False
            self.put(key, step)
            self._unsaved_attempt = key, now()
            return True

    def save_slow_attempt(self) -> None:
        """Save the record of an attempt that began without a save and is still running, so that the status shows it."""
        key, began = self._unsaved_attempt
        if now() > began + SHORT_ATTEMPT and key in self._records.running:
            self.save()

    def ask(
        self, kind: str, question: str, choices: Sequence[Any], **fields: Any
    ) -> dict[str, Any]:
        """Return the record of a question, and add it if it is new. Its id distinguishes it from earlier ones with its text."""
        with self.changing:
            if question not in self.questions:
                fields |= {"choices": list(choices)} if choices else {}
                self.questions[question] = {"id": secrets.token_hex(4), "kind": kind, **fields}
                self._is_first_stale = True
            return self.questions[question]

    def note(self, question: str, known: dict[str, Any]) -> dict[str, Any]:
        """Replace the record of a question, and return the new record."""
        with self.changing:
            self._is_first_stale |= self.questions.get(question) != known
            self.questions[question] = known
            return known

    def note_asked(self, name: str, fields: dict[str, Any]) -> None:
        """Add fields to the entry of a question in ``about["asked"]``, which outlasts the question's answer."""
        with self.changing:
            self.about.setdefault("asked", {}).setdefault(name, {}).update(fields)
            self._is_first_stale = True

    def set_trace(self, context: TraceContext) -> None:
        """Record the trace that all later executions continue."""
        with self.changing:
            self.about["trace"] = context
            self._is_first_stale = True

    def note_announced(self, question_id: str, kind: str) -> None:
        """Record the last announcement of a question. An empty kind removes the entry."""
        with self.changing:
            self.about.setdefault(ANNOUNCED, {})[question_id] = kind
            if not kind:
                del self.about[ANNOUNCED][question_id]
            self._is_first_stale = True

    def forget(self, question: str) -> None:
        """Remove a question, so that it can be asked again."""
        with self.changing:
            self._is_first_stale |= self.questions.pop(question, None) is not None

    def open_questions(self) -> dict[str, Sequence[Any]]:
        """Return the questions that have no answer, each with its choices."""
        return {
            text: asked.get("choices", ())
            for text, asked in self.questions.items()
            if "answer" not in asked
        }

    def save(self, status: str = "", wake: float = math.inf, *, is_last: bool = False) -> None:
        """Save all changes so far, and a new status. Claim.save describes the wait for the cluster, and ``is_last``."""
        if "cancelled" in self.about and not self.needs_cleanup:  # also after a late outcome
            status = CANCELLED
        if self.stream:
            self.stream.flush()
        with self.changing:
            self._changes += 1
            change, self._status = self._changes, (status, wake) if status else self._status
        with self._saving:
            if self._saved >= change:
                return
            with self.changing:
                change, labels, consumed = self._changes, self._labels(), [*self.consumed]
                has_failed = labels[STATUS] == WAITING and kinds.open_failure(self.questions)
                self._update_document()
            try:
                notices = self._notices() if has_failed or FINISHED in labels else []
                self.claim.save(
                    self._document, labels, Messages(consumed, notices), is_last=is_last
                )
            except BaseException:
                self._has_changed = True
                raise
            with self.changing:
                del self.consumed[: len(consumed)]
            self._saved, self._has_notified = change, self._has_notified or bool(notices)

    def _update_document(self) -> None:
        if (
            self.format >= 4
            and max(self._records.count_in_progress(), len(self._changed_children)) > MAX_REPEATED
        ):
            self._records.add_page(self._changed_children)
            self._paged_children.update(self._changed_children)
            self._changed_children = {}
        first, last = None, self._encode_last()
        if self._is_first_stale:
            first = encode(
                {
                    **{name: self.about[name] for name in STABLE if name in self.about},
                    "questions": self.questions,
                }
            )
        self.apply_order()
        self._records.write(self._document, first, last)
        self._is_first_stale, self._last = False, last
        self._has_changed, self._unsaved_attempt = False, ("", math.inf)

    def _encode_last(self) -> bytes:
        fields = {name: value for name, value in self.about.copy().items() if name not in STABLE}
        if not self._changed_children:  # the usual cases, twice per step
            if (names := [*fields]) == ["starts"]:
                return b'{"starts":%d}' % fields["starts"]
            if names == ["binds", "starts"] and fields["binds"] is True:
                return b'{"binds":true,"starts":%d}' % fields["starts"]
        return encode(
            fields | {"children": self._changed_children}
            if "children" in fields or self._changed_children
            else fields
        )

    def _notices(self) -> list[tuple[str, bytes, Mapping[str, str]]]:
        """Return the message that wakes the parent. A finished parent gets none, because retention keeps agents with messages."""
        if not self.parent or self._has_notified:
            return []
        parent = agent_of(self.parent["id"], self.claim.hawser)
        with contextlib.suppress(HawserError):
            try:
                version = parent.show().version
            except NotFound:
                return []
            if not version or FINISHED in version.labels:
                return []
        return [(parent.name, b"", {NOTICE: self.id})]

    def _labels(self) -> dict[str, str]:
        status, wake = self._status
        labels = labels_of(self.about["workflow"], status, wake)
        labels |= {CANCELLING: "true"} if self.needs_cleanup else {}
        if FINISHED not in labels and "limit" in self.about:
            sleeps_until = wake if status == SLEEPING else math.inf
            labels |= limit_labels(
                self.about, is_retried=is_retried(self.questions), wake=sleeps_until
            )
        if FINISHED in labels and self.parent:
            labels[PARENT] = PREFIX + self.parent["id"]
        if status == DONE and self.about.get("inbox"):
            labels[UNREAD] = str(len(self.about["inbox"]))
        if self.children_to_cancel:
            labels.pop(
                CLEANED, None
            )  # the run stays due, so that a worker finishes the cancellation if its canceller dies
        if status == SLEEPING and "waits" in self.about and not self.is_buffer_full:
            labels[LISTEN] = "true"
        elif status == WAITING:
            labels[QUESTION] = line_of(" | ".join(asked := self.open_questions()))
            first = kinds.open_failure(self.questions) or next(iter(asked), "")
            if kind := kinds.kind_of(first, self.questions.get(first, {})):
                labels[QUESTION_KIND] = kind
        elif status == OPEN and (running := self._records.running):
            untimed = next(
                (key for key, step in reversed(running.items()) if TIMED not in step), None
            )
            labels |= {TIMED: "true"} if untimed is None else {STEP: line_of(untimed)}
        return labels
