# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives equal questions distinct texts, and withdraws questions that are no longer asked."""

from __future__ import annotations

import collections
import itertools

from .exchanges import exchange_question, is_ambiguous
from .journal import JournalView, is_answered, name_of_question
from .labels import ANY, UNNUMBERED, Branch, Owners, label_of
from .records import is_on_side_branch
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
        # The questions from tasks or threads that a replay cannot identify, such as plain threads.
        # Each question's name maps to the name of its task or thread, and a list that contains the
        # answer if the question has been answered.
        self._unnumbered: dict[str, tuple[str, list[object]]] = {}
        # For each recorded number that this replay has not used, the label of the task or thread
        # that asked that question.
        self._free: dict[int, str] = {}
        self._by_label: dict[str, collections.deque[int]] = collections.defaultdict(
            collections.deque
        )
        asked = journal.about.get("asked", {})
        for number in itertools.count(1):
            entry = asked.get(name_of_question(numbered(text, number)))
            if entry is None:
                break
            self._add(number, entry, outer)
        self._new_numbers = itertools.count(number)

    def _add(self, number: int, entry: AskedEntry, outer: str) -> None:
        label = label_of(entry) if entry.get("step", "") == outer else ANY
        self._free[number] = label
        self._by_label[label].append(number)
        self._owners.add(self._text, label)
        if label == UNNUMBERED:
            text = numbered(self._text, number)
            question = self._journal.questions.get(text, {})
            answer = [question["answer"]] if has_answer(question) else []
            self._unnumbered[name_of_question(text)] = entry["branch"], answer

    def doubt(self) -> str:
        """Return the question for a person if tasks or threads may get each other's answers.

        That can happen if a replay cannot distinguish them. Return an empty string if the answers
        are all equal, or if a person has allowed it.
        """
        question = exchange_question(self._text)
        branches = [branch for branch, _ in self._unnumbered.values()]
        answers = [answer for _, answer in self._unnumbered.values()]
        if is_ambiguous(branches, answers):
            if not is_answered(self._journal, question):
                return question
            self._journal.forget(question)
            for name in self._unnumbered:
                self._journal.note_asked(name, {"branch": ANY})
        self._unnumbered.clear()
        return ""

    def next_text(self, branch: Branch) -> str:
        """Return the numbered text for the next time that a task or thread asks this question."""
        own = self._by_label[branch.label]
        while own and own[0] not in self._free:
            own.popleft()
        others = (
            number
            for number, label in self._free.items()
            if not self._owners.is_reserved(self._text, label, branch)
        )
        number = own[0] if own else next(others, 0) or next(self._new_numbers)
        self._free.pop(number, None)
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
