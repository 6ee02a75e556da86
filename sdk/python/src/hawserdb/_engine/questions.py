# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives equal questions distinct texts, and withdraws questions that are no longer asked."""

from __future__ import annotations

import collections
import itertools

from .exchanges import exchange_question, is_ambiguous
from .journal import JournalView, is_answered, name_of_question
from .labels import ANY, MAIN, UNNUMBERED, Branch, Owners, label_of
from .records import AgentPlace, is_on_side_branch
from .scope import Shared, numbered
from .state import AskedEntry, has_answer


class Repeats:
    """Numbers the questions with the same text that a workflow, or one of its steps, asks.

    In a replay, each task or thread gets the numbers, and so the answers, that it had before.
    """

    def __init__(self, journal: JournalView, text: str, outer: str) -> None:
        self._journal = journal
        self._text = text
        self._owners = Owners()
        self._outer = outer
        self._entries: dict[int, AskedEntry] = {}
        # The unused numbers of approvals, by the agent's call and step.
        self._approvals: dict[tuple[int, str], list[int]] = collections.defaultdict(list)
        self._takers: set[str] = set()  # the branches that have got an answer without proof
        # For each recorded number that this replay has not used, the label of the task or thread
        # that asked that question.
        self._free: dict[int, str] = {}
        self._by_label: dict[str, collections.deque[int]] = collections.defaultdict(
            collections.deque
        )
        asked = journal.about.get("asked", {})
        for number in itertools.count(1):
            entry = asked.get(name_of_question(self._stored_text(number)))
            if entry is None:
                break
            self._add(number, entry)
        self._new_number = number

    def _stored_text(self, number: int) -> str:
        return text_in_step(self._journal, numbered(self._text, number), self._outer)

    def _add(self, number: int, entry: AskedEntry) -> None:
        if place := entry.get("agent"):
            self._approvals[place["call"], place["step"]].append(number)
            return
        label = label_of(entry)
        self._entries[number] = entry.copy()
        self._free[number] = label
        self._by_label[label].append(number)
        self._owners.add(self._text, label)

    def doubt(self, branch: Branch) -> str:
        """Return the question for a person if a branch may get the answer of another branch.

        Return an empty string if the answers are all equal, or if a person has allowed it.
        """
        entry = self._entries.get(self._next_number(branch))
        if entry is None or entry.get("branch") == ANY:
            return ""
        if branch.has_written(entry) and not branch.is_displaced(entry, self._entries.values()):
            return ""
        self._takers.add(branch.name)
        writers = [each.get("branch", MAIN) for each in self._entries.values()]
        texts = [*map(self._stored_text, self._entries)]
        questions = [self._journal.questions.get(text, {}) for text in texts]
        answers = [[each["answer"]] if has_answer(each) else [] for each in questions]
        if not (is_ambiguous(writers, answers) or is_ambiguous([*self._takers], answers)):
            return ""
        question = exchange_question(self._text)
        if not is_answered(self._journal, question):
            return question
        self._journal.forget(question)
        for number, each in self._entries.items():
            name = name_of_question(self._stored_text(number))
            has_no_owner = number in self._free and label_of(each) not in branch.running
            if has_no_owner or label_of(each) == UNNUMBERED:
                self._journal.note_asked(name, {"branch": ANY})
            if "input" in each:
                self._journal.note_asked(name, {"input": ""})
        self._entries.clear()
        return ""

    def _next_number(self, branch: Branch) -> int:
        own = self._by_label[branch.label]
        while own and own[0] not in self._free:
            own.popleft()
        others = (
            number
            for number, label in self._free.items()
            if not self._owners.is_reserved(self._text, label, branch)
        )
        return own[0] if own else next(others, self._new_number)

    def _approvals_at(self, place: AgentPlace | None) -> list[int]:
        return self._approvals[place["call"], place["step"]] if place else []

    def peek(self, branch: Branch, place: AgentPlace | None) -> str:
        """Return the text that :meth:`next_text` will return."""
        own = self._approvals_at(place)
        return numbered(self._text, own[0] if own else self._next_number(branch))

    def next_text(self, branch: Branch, place: AgentPlace | None) -> str:
        """Return the numbered text for the next time that a task or thread asks this question."""
        own = self._approvals_at(place)
        number = own.pop(0) if own else self._next_number(branch)
        self._free.pop(number, None)
        self._new_number = max(self._new_number, number + 1)
        return numbered(self._text, number)


def text_in_step(journal: JournalView, text: str, outer: str) -> str:
    """Return the text under which a question that the step ``outer`` asks is stored.

    If another step has asked the same question, the text names ``outer``, so that each step gets
    its own answer. Formats before 4 do not record which step has asked.
    """
    entry = journal.about.get("asked", {}).get(name_of_question(text))
    if entry is None or entry.get("step", "") == outer:
        return text
    return f"{text} (in step {outer!r})" if outer else f"{text} (in the workflow)"


def withdraw_unreached(shared: Shared) -> None:
    """Withdraw the workflow's open questions that a finished or suspended execution did not ask.

    An open question stops all concurrent tasks and threads, so the execution may have stopped
    before its other tasks reached their questions. Those questions stay. A withdrawn question keeps
    its deadline, in case the workflow asks it later.
    """
    journal = shared.journal
    still_open = [text for text in journal.questions if not is_answered(journal, text)]
    stops = [shared.asked[text] for text in still_open if text in shared.asked]
    has_main_stopped = any(not asked.is_side for asked in stops)
    for text in still_open:
        name = name_of_question(text)
        entry = journal.about.get("asked", {}).get(name)
        if entry is None or text in shared.asked:
            continue
        has_branch_gone_elsewhere = has_main_stopped and not is_on_side_branch(entry)
        if not stops or has_branch_gone_elsewhere:
            stored = journal.questions[text]
            journal.note_asked(name, {"until": stored["until"]} if "until" in stored else {})
            journal.forget(text)
