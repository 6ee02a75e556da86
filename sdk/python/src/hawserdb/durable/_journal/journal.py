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
from typing import Any, Final, Protocol, cast

from ..._base.errors import HawserError, Invalid, NotFound
from ..._base.monotonic import now
from ..._base.tracing import TraceContext
from ..._base.version import FINISHED
from ..._client.client import Hawser, client_of
from ..._codec.values import Values
from ..._engine import kinds
from ..._engine.records import StepRecord, has_result
from ..._engine.state import (
    AskedEntry,
    Parent,
    Question,
    Questions,
    RunState,
    StoredRun,
    awaits_sources,
    has_answer,
    has_begun_cleanup,
    is_cancelled,
)
from ..._leases.takeover import follows_expired_claim
from ..._store.agent import Agent, Owned
from ..._store.message import Messages
from ..._store.step import FORGET_COMMITS, forget_scopes
from ..._workers.queue import LISTEN, Grant
from ..limit import limit_labels
from .appends import Document
from .claim import Claim
from .pages import MAX_REPEATED, children_in
from .records import POSITIONS, RecordTable, encode

PREFIX = "runs/"
FORMAT = 4  # the format of new runs; stored runs may have formats 1 to 3
# The value of the field "format" in new runs. Formats 3 and 4 have the same layout, and differ
# in their replay rules. TAG marks a run of format 4.
LAYOUT = 3
TAG = f"v{FORMAT}:"  # precedes the workflow's name in new runs; workers skip unknown tags
TAGS = ("v3:", TAG)
STATUS, WORKFLOW = "run", "workflow"  # the labels with a run's status and its workflow's name
WAKE = "wake"  # the label with the time at which a paused run continues, in seconds since 1970
# The wake time of a run that has both an open question and unfinished steps. It makes the run due
# immediately, so that another worker continues those steps if the run's process dies.
AT_ONCE = 0.0
# The nodes read the next three labels to alert operators to open questions and to steps that hang.
QUESTION = "question"  # the label with the texts of the open questions
STEP = "step"  # the label with the key of the newest running step that has no timeout
TIMED = "timed"  # the label of a run whose running steps all have timeouts
MAX_LABEL = 300  # the max number of bytes in the labels QUESTION and STEP
# The label with the kind of an open question. A question about a failure takes precedence.
QUESTION_KIND = "question_kind"
OPEN, SLEEPING, WAITING, DONE, CANCELLED = "open", "sleeping", "waiting", "done", "cancelled"
MAX_DEATHS = 5  # a run asks a person after this many processes in a row died without progress
SET_ASIDE = (
    f"The run was set aside: {MAX_DEATHS} processes in a row died or hung at the same place in it"
)
DIED = f"{SET_ASIDE}. Try it again?"
CANCELLING = "cancelling"  # the label of a cancelled run whose cleanup has not ended
# The label of a cancelled run that has no on_cancel steps left. Old runs may lack it.
CLEANED = "cleaned"
UNREAD = "unread"  # the label with the number of unread messages in the state of a finished run
# The label of a finished child run that names its parent run. Because of this label, the cluster's
# cleanup of finished runs does not delete the child until the parent has finished.
PARENT = "hawser.parent"
# The label of a notice: the message by which a child run tells its parent that it ended or failed.
NOTICE = "hawser.run-ended"
TYPED = "hawser.run-value"  # the label of a message that contains a value with its Python types
MESSAGE_ID = "hawser.run-message"  # the label that is equal for a step's message and its repeats
MAX_PARENT_ID = 300  # the max number of bytes of a parent's id that its child's id repeats
ANNOUNCED: Final = "announced"  # the name of the field RunState.announced
STABLE = (
    "format",
    "workflow",
    "started_at",
    "nests_threads",
    "trace",
    "input",
    "input_types",
    "keywords",
    "keywords_types",
    "detached",
    "asked",
    ANNOUNCED,
)
"""The fields of RunState that are stored before the steps. Only methods of Journal change them."""
# A step may begin before its start is saved (see Journal.waive_save). If it is still running after
# this many seconds, the start is saved, so that the run's status shows the step.
SHORT_ATTEMPT = 0.1
MAX_BUFFERED = 200  # the max number of unread messages that move from the inbox into the state
MAX_FORGOTTEN = 32  # the max number of scopes whose commits one save forgets


def agent_of(id: str, hawser: Hawser | None) -> Agent:  # noqa: A002
    """Return a handle to the run's stored record, which the client API calls an ``Agent``."""
    if not isinstance(id, str):
        raise TypeError(
            f"the first argument must be the run id, a string such as 'order-17', not {id!r}"
        )
    if not all(id.split("/")):
        raise Invalid(
            f"invalid run id {id!r}: must not be empty, start or end with a slash, "
            "or contain consecutive slashes"
        )
    return client_of(hawser).agent(PREFIX + id)


def labels_of(workflow: str, status: str, wake: float = math.inf) -> dict[str, str]:
    """Return the labels (key-value metadata of a stored run) by which workers find the run."""
    labels = {STATUS: status, WORKFLOW: workflow}
    if status in (DONE, CANCELLED):
        labels[FINISHED] = "true"
    elif wake < math.inf:
        labels[WAKE] = str(wake)
    if status == CANCELLED and workflow.startswith(TAGS):
        labels[CLEANED] = "true"
    return labels


def untagged(workflow: str) -> str:
    """Return the stored name of a workflow without the prefix for its format, such as "v4:"."""
    is_tagged = workflow.startswith(TAGS) and workflow.count(":") > 1
    return workflow[len(TAG) :] if is_tagged else workflow


def display_name(workflow: str) -> str:
    """Convert the stored name of a workflow to the form that users see."""
    return untagged(workflow).removeprefix(":")


def line_of(text: str) -> str:
    """Return the beginning of a text as one printable line that fits into a label."""
    printable = "".join(c if c.isprintable() else " " for c in text[: 2 * MAX_LABEL])
    line = " ".join(printable.split()).encode()
    if len(line) <= MAX_LABEL and not text[2 * MAX_LABEL :].strip():
        return line.decode()
    return line[: MAX_LABEL - 3].decode(errors="ignore") + "..."


def wake_of(labels: Mapping[str, str]) -> float:
    """Return the time at which a worker must continue a run: 0 for now, infinity for never."""
    status = labels.get(STATUS)
    if status == CANCELLED:
        may_need_cleanup = labels.get(WORKFLOW, "").startswith(TAGS) and CLEANED not in labels
        return 0 if may_need_cleanup else math.inf
    # Ignore the WAKE label here. When a node stores the answer to a question, it sets the status to
    # OPEN but leaves the old wake time in place.
    if status == OPEN:
        return 0
    return float(labels.get(WAKE, "inf")) if status in (SLEEPING, WAITING) else math.inf


def is_old(workflow: str) -> bool:
    """Report whether a run has format 1, given the run's stored workflow name.

    That format stores workflow names without their modules.
    """
    return ":" not in workflow


def format_of(state: RunState) -> int:
    """Return the stored format of a run."""
    stored = int(state.get("format", 1 if is_old(state["workflow"]) else 2))
    return FORMAT if stored == LAYOUT and state["workflow"].startswith(TAG) else stored


def values_of(
    run_format: int, edit_for_old_workers: Callable[[str, Any], Any] = lambda _, value: value
) -> Values:
    """Return the codec for the values of a run in a storage format."""
    if run_format >= 3:
        return Values(keep_subclasses=True)
    return Values(as_json=run_format == 1, edit=edit_for_old_workers)


def result_of(packed: Mapping[str, object]) -> StepRecord:
    """Return the fields that hold a value which the codec has packed under the name "result"."""
    if "result_types" in packed:
        return {"result": packed["result"], "result_types": packed["result_types"]}
    return {"result": packed["result"]}


def answer_of(packed: Mapping[str, object]) -> Question:
    """Return the fields that hold a value which the codec has packed under the name "answer"."""
    if "answer_types" in packed:
        return {"answer": packed["answer"], "answer_types": packed["answer_types"]}
    return {"answer": packed["answer"]}


def as_stored_run(decoded: object) -> StoredRun:
    """Cast the decoded JSON of a run to ``StoredRun``. No other code makes this cast."""
    return cast("StoredRun", decoded)


def load_run(agent: Agent) -> StoredRun:
    """Return the newest state of a run. Raise NotFound if there is none."""
    return as_stored_run(agent.load())


def find_run(agent: Agent) -> StoredRun | None:
    """Return the newest state of a run, or None if it is missing or is not a JSON object."""
    decoded = agent.load(default=None)
    return as_stored_run(decoded) if isinstance(decoded, dict) else None


def check_is_run(name: str, decoded: object) -> StoredRun:
    """Return decoded JSON as a run's state. Raise Invalid if it is no run of a known format."""
    required = {"workflow", "input", "steps", "questions"}
    if not (isinstance(decoded, dict) and required <= decoded.keys()):
        raise Invalid(f"agent {name!r} is not a durable run")
    state = as_stored_run(decoded)
    if format_of(state) > FORMAT:
        raise Invalid(
            f"run {name!r} has format {format_of(state)}, "
            f"but this package supports formats up to {FORMAT}; upgrade hawserdb"
        )
    return state


def failure_question(reason: str) -> str:
    """Return the question whether to retry a run that has raised an error."""
    return f"The run has failed: {reason}. Try it again?"


def child_prefix(parent: str) -> str:
    """Return the prefix of the ids of a run's children.

    A long parent id is shortened with its digest, so that children can nest to any depth.
    """
    name = parent.encode(errors="replace")
    if len(name) <= MAX_PARENT_ID:
        return parent + "/"
    start = name[: MAX_PARENT_ID - 17].decode(errors="ignore")
    return f"{start}-{hashlib.sha256(name).hexdigest()[:16]}/"


def children_of(run_id: str, state: StoredRun) -> list[str]:
    """Return the ids of the active children that are cancelled together with a run."""
    return _own_children(run_id, state, children_in(state))


def _own_children(run_id: str, state: RunState, active: Collection[str]) -> list[str]:
    """Return those ``active`` child runs that are cancelled together with the run ``run_id``.

    A run that was forked (copied) from another run also lists the original's children, which are
    left out. Once the ``on_cancel`` steps have begun, the result is empty, because the children
    that these steps start must not be cancelled.
    """
    if has_begun_cleanup(state):
        return []
    return [child for child in active if child.rpartition("/")[0] + "/" == child_prefix(run_id)]


def message_ids(state: RunState, steps: Mapping[str, StepRecord]) -> set[str]:
    """Return the ids of the messages that a run has taken from its inbox, received or not."""
    records = [*state.get("inbox", ()), *steps.values()]
    return {record["message_id"] for record in records if "message_id" in record}


def is_retried(questions: Questions) -> bool:
    """Report whether a person has told a failed run to retry."""
    return any(
        has_answer(each) and kinds.is_failure(text, each) for text, each in questions.items()
    )


class Flushable(Protocol):
    """Output that must be stored before the next save."""

    def flush(self) -> None:
        """Wait until the output is stored."""


class Journal:
    """The state of a run that this process owns. All threads of the run share it.

    Only the replay engine (``hawserdb._engine``) calls ``put``.
    """

    # True for the in-memory journal of a dry run, which must not write to the run's output stream.
    is_copy = False

    def __init__(
        self, own: Owned, load: Callable[[], object] | None = None, claim: Claim | None = None
    ) -> None:
        self.claim = claim or Claim(own)
        self.clock = own._db._clock
        found = check_is_run(own.name, (load or own.load)())
        children = children_in(found)
        if children:
            found["children"] = children
        else:
            found.pop("children", None)
        # The entries of about["children"] that changed since the last page was written, and that
        # every save therefore repeats. A page is a batch of entries that is stored only once (see
        # pages.py). None marks a child run that has ended.
        self._changed_children: dict[str, int | None] = dict(children)
        self._paged_children: set[str] = set()
        self.format = format_of(found)
        """The storage format, which a run keeps until it ends."""
        self._records = RecordTable(
            found.pop("steps"), found.pop(POSITIONS, ()), may_reorder=self.format >= 3
        )
        self.questions = found.pop("questions")
        self.about: RunState = found
        """The run's fields other than its step records and questions, such as its input."""
        self.is_old = is_old(found["workflow"])
        self.workflow_name = display_name(found["workflow"])
        self.id = own.name.removeprefix(PREFIX)
        self.code = ""
        """The digest of the source file of the workflow that executes the run."""
        self.first_line = 0
        """The line at which the workflow's function begins in that file."""
        self.streams_questions = False
        """Whether the workflow announces its questions in the run's output stream."""
        self.changing = threading.RLock()
        """The lock to hold during a group of changes that must be saved together or not at all."""
        self.consumed: list[int] = []
        """The numbers of the messages that the next save removes from the cluster's inbox."""
        self.last_message = 0  # the number of the last message that was copied into the state
        self.stream: Flushable | None = None
        """The run's output stream, once this process has used it. Each save flushes it first."""
        self.scopes: dict[str, str] = {}
        """The scopes of the steps that have transacted, by key, until a save forgets them."""
        self._saving = threading.Lock()
        self._has_notified = False  # whether a save has told the parent run that this run has ended
        self._changes = 0  # the number of calls of save
        self._saved = 0  # how many of those calls a completed save has covered
        self._status = OPEN, math.inf
        self._document = Document()  # the bytes of the state as of the last save
        # Whether the fields that are stored before the steps (the questions and those in STABLE)
        # have changed since _document was last updated.
        self._is_first_stale = True
        self._last = b""  # the JSON of the document's fields after the steps
        self._has_changed = False  # whether a record has changed since the last save
        self._may_skip_count = False  # whether the next call of count_start may omit its save
        # Whether the previous process lost the run because its lease expired before it saved, which
        # indicates that the process died. None if that is unknown.
        self._has_expired: bool | None = None
        self._last_keys: Collection[str] = ()
        # The key of an attempt that began without a save, and the monotonic time when it began.
        self._unsaved_attempt = "", math.inf

    @property
    def needs_cleanup(self) -> bool:
        """Whether the run was cancelled, and its cleanup steps have not all ended."""
        return is_cancelled(self.about) and bool(self.about.get("cleanup"))

    @property
    def own_children(self) -> list[str]:
        """The ids of the active children that are cancelled together with this run."""
        return _own_children(self.id, self.about, [*self.about.get("children", ())])

    @property
    def children_to_cancel(self) -> list[str]:
        """The children of a cancelled run that may not have been cancelled yet."""
        return self.own_children if is_cancelled(self.about) else []

    @property
    def parent(self) -> Parent | None:
        """The link to the run that started this run as its child. A fork of a child has none."""
        parent = self.about.get("parent")
        return parent if parent and parent["child"] == self.id else None

    @property
    def is_buffer_full(self) -> bool:
        """Whether the state holds the max number of unread messages, so no more are fetched."""
        return len(self.about.get("inbox", ())) >= MAX_BUFFERED

    def step(self, key: str) -> StepRecord | None:
        """Return the record of a step. Do not change it."""
        return self._records.get(key)

    def steps(self) -> dict[str, StepRecord]:
        """Return all records, in the order in which the steps ended."""
        with self.changing:
            self.apply_order()
            return self._records.all()

    def steps_inside(self, outer: str) -> dict[str, StepRecord]:
        """Return, in order, the records that are needed to replay the steps nested in ``outer``."""
        with self.changing:
            self.apply_order()
            return self._records.inside(outer)

    def put(
        self, key: str, step: StepRecord, *, last: bool = False, is_minor: bool = False
    ) -> None:
        """Add or replace a record. With ``last``, the record moves to the end of the order.

        With ``is_minor``, the next step may begin before this change is saved.
        """
        with self.changing:
            if old := self._records.get(key):
                attached = old.get("attached")
                if attached is not None and attached != step.get("attached"):
                    # An attachment holds a step's changes to an AI agent's context. Keep the old
                    # attachment, because the attachments of other steps may refer to it.
                    self.about["detached"] = [*self.about.get("detached", ()), attached]
                    self._is_first_stale = True
                # Keep the workflow's asyncio timers that were stored in the old record. They belong
                # to the whole run, and are only kept here to make saves smaller.
                if "timers" in old:
                    step = {**step, "timers": old["timers"] | step.get("timers", {})}
            self._records.put(key, step, last=last)
            self._has_changed |= not is_minor

    def set_child(self, child: str, notices: int | None) -> None:
        """Record how many times the child run ``child`` has reported its end or failure.

        If ``notices`` is None, record instead that the child is no longer active.
        """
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
        """Move the records with these keys to the end, as soon as the order is next needed.

        ``keys`` is not copied, so changes to the collection until then still take effect.
        """
        with self.changing:
            if keys is not self._last_keys:
                self.apply_order()
            self._last_keys = keys

    def apply_order(self) -> None:
        """Move the records whose keys were passed to :meth:`keep_last` to the end now."""
        with self.changing:
            keys, self._last_keys = [*self._last_keys], ()
            self._records.move_to_end(keys)

    def adopt(self, grant: Grant) -> None:
        """Note that a worker has claimed this run from a queue, which makes two saves unnecessary.

        These are the saves that would mark the beginning and the end of the execution.

        Call this before any change of the journal.
        """
        self.claim.can_end_lease = True
        is_open = grant.version.labels.get(STATUS) == OPEN
        # grant.failures counts how often workers have postponed the run. After a postponement, the
        # grant no longer shows whether an earlier owner's claim had expired.
        if grant.reason == "expired" or not grant.failures:
            self._has_expired = is_open and grant.reason == "expired"
        if is_open and not grant.failures:
            self._update_document()
            self.claim.proved_at = grant.since
            self._may_skip_count = True

    def deaths(self) -> int:
        """Return the number of consecutive executions whose processes died without progress.

        If the last process died before its first save, only its expired claim shows that.
        """
        if starts := int(self.about.get("starts", 0)):
            return starts
        if self._has_expired is None:
            return int(follows_expired_claim(self.claim.own.hold))
        return int(self._has_expired)

    def count_start(self, starts: int) -> bool:
        """Record the number of executions without progress, and report whether that needed a save.

        The first execution of a run that was claimed from a queue needs no save. If its process
        dies, the next owner detects the death from the expired claim.
        """
        with self.changing:
            is_skipped = self._may_skip_count and starts == 1 and self._last == self._encode_last()
            self.about["starts"] = starts
            self._may_skip_count = self._has_expired = False
            if is_skipped:
                self._last = self._encode_last()
                return False
        self.save()
        return True

    def waive_save(self, key: str) -> bool:
        """Report whether the first attempt of a new step may begin before its record is saved.

        That is allowed only if the last save contains all changes, and is recent enough to prove
        that this process still owns the run. Hold the lock ``changing`` from this call until the
        attempt's record has been added with ``put``.
        """
        if self.format < 3 or self._records.get(key):
            return False
        # Always save first if the run has on_cancel steps, because the cleanup must know each step
        # that began. Also save first after a crash, to record which step kills the process.
        needs_record = self.about.get("cleanup") or self.about.get("starts", 0) > 1
        has_unsaved_changes = self._has_changed or self._is_first_stale or self._saving.locked()
        if needs_record or has_unsaved_changes or not self.claim.is_fresh():
            return False
        if self._last != self._encode_last():
            return False
        self._unsaved_attempt = key, now()
        return True

    def save_slow_attempt(self) -> None:
        """Save a slow step that began without a save, so that the run's status shows the step."""
        key, began = self._unsaved_attempt
        if now() > began + SHORT_ATTEMPT and key in self._records.running:
            self.save()

    def save_attempts(self) -> None:
        """Return once the records of all running steps are saved, and no save is in flight."""
        with self._saving:
            is_saved = not self._unsaved_attempt[0]
        if not is_saved:
            self.save()

    def ask(
        self,
        kind: str,
        question: str,
        choices: Sequence[object],
        *,
        reason: str | None = None,
        missing: Sequence[str] = (),
    ) -> Question:
        """Return the record of the question whose text is ``question``. Add it if it is new."""
        with self.changing:
            if question not in self.questions:
                new: Question = {"id": secrets.token_hex(4), "kind": kind}
                if reason is not None:
                    new["reason"] = reason
                if missing:
                    new["missing"] = missing
                if choices:
                    new["choices"] = list(choices)
                self.questions[question] = new
                self._is_first_stale = True
            return self.questions[question]

    def note(self, question: str, known: Question) -> Question:
        """Replace the record of a question, and return the new record."""
        with self.changing:
            self._is_first_stale |= self.questions.get(question) != known
            self.questions[question] = known
            return known

    def note_asked(self, name: str, fields: AskedEntry) -> None:
        """Add fields to the entry of a question in ``about["asked"]``."""
        with self.changing:
            self.about.setdefault("asked", {}).setdefault(name, {}).update(fields)
            self._is_first_stale = True

    def set_trace(self, context: TraceContext) -> None:
        """Record the trace that all later executions continue."""
        with self.changing:
            self.about["trace"] = context
            self._is_first_stale = True

    def note_announced(self, question_id: str, kind: str) -> None:
        """Record the kind of the last event that the output stream got about a question.

        An empty ``kind`` removes the question's entry.
        """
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
            if not has_answer(asked)
        }

    def save(self, status: str = "", wake: float = math.inf, *, is_last: bool = False) -> None:
        """Save all changes so far, and optionally a new status with its wake time.

        The call waits through an outage. With ``is_last``, the save also gives up the run.
        """
        if is_cancelled(self.about) and not self.needs_cleanup:
            status = CANCELLED  # recording a late outcome must not reopen a cancelled run
        if self.stream:
            self.stream.flush()
        with self.changing:
            self._changes += 1
            change = self._changes
            if status:
                self._status = status, wake
        with self._saving:
            if self._saved >= change:  # another thread's save has included these changes
                return
            with self.changing:
                change = self._changes
                labels = self._labels()
                consumed = [*self.consumed]
                has_failed = labels[STATUS] == WAITING and kinds.open_failure(self.questions)
                ended = self._ended_scopes()
                self._update_document()
            commits = FORGET_COMMITS if FINISHED in labels else forget_scopes(ended.values())
            try:
                notices = self._notices() if has_failed or FINISHED in labels else []
                self.claim.save(
                    self._document,
                    labels,
                    Messages(consumed, notices),
                    is_last=is_last,
                    commits=commits,
                )
            except BaseException:
                self._has_changed = True
                raise
            with self.changing:
                del self.consumed[: len(consumed)]
                for key in ended:
                    del self.scopes[key]
            self._saved = change
            self._has_notified |= bool(notices)

    def _ended_scopes(self) -> dict[str, str]:
        """Return scopes whose steps have a result. A retry of the run repeats a failed step."""
        ended = [key for key in self.scopes if has_result(self._records.get(key) or {})]
        return {key: self.scopes[key] for key in ended[:MAX_FORGOTTEN]}

    def _update_document(self) -> None:
        """Write all changes into the bytes that the next save sends."""
        repeated = max(self._records.count_in_progress(), len(self._changed_children))
        if self.format >= 4 and repeated > MAX_REPEATED:
            self._records.add_page(self._changed_children)
            self._paged_children.update(self._changed_children)
            self._changed_children = {}
        last = self._encode_last()
        first = self._encode_first() if self._is_first_stale else None
        self.apply_order()
        self._records.write(self._document, first, last)
        self._last = last
        self._is_first_stale = self._has_changed = False
        self._unsaved_attempt = "", math.inf

    def _encode_first(self) -> bytes:
        """Return a JSON object with the fields that are stored before the steps."""
        about: Mapping[str, object] = self.about
        stable = {name: about[name] for name in STABLE if name in about}
        return encode({**stable, "questions": self.questions})

    def _encode_last(self) -> bytes:
        """Return a JSON object with the fields that are stored after the steps."""
        about = self.about.copy()
        fields = {name: value for name, value in about.items() if name not in STABLE}
        if not self._changed_children:
            # This method runs twice per step, so the two usual cases avoid the JSON encoder.
            names = [*fields]
            if names == ["starts"]:
                return b'{"starts":%d}' % about["starts"]
            if names == ["binds", "starts"] and about["binds"] is True:
                return b'{"binds":true,"starts":%d}' % about["starts"]
        if "children" in fields or self._changed_children:
            fields["children"] = self._changed_children
        return encode(fields)

    def _notices(self) -> list[tuple[str, bytes, Mapping[str, str]]]:
        """Return the message that tells the parent run that this run has ended or failed.

        A finished parent gets no message, because an unread message would prevent the cluster's
        cleanup of finished runs from deleting the parent.
        """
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
            # Without the label CLEANED the run stays in the workers' queue, so that a worker
            # cancels its children if this process dies first.
            labels.pop(CLEANED, None)
        if status == SLEEPING and awaits_sources(self.about) and not self.is_buffer_full:
            labels[LISTEN] = "true"
        elif status == WAITING:
            asked = self.open_questions()
            labels[QUESTION] = line_of(" | ".join(asked))
            first = kinds.open_failure(self.questions) or next(iter(asked), "")
            if kind := kinds.kind_of(first, self.questions.get(first, {})):
                labels[QUESTION_KIND] = kind
        elif status == OPEN and self._records.running:
            newest_first = reversed(self._records.running.items())
            untimed = next((key for key, step in newest_first if "timed" not in step), None)
            labels |= {TIMED: "true"} if untimed is None else {STEP: line_of(untimed)}
        return labels
