# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the questions of different steps and branches apart, and withdraws those that the program no longer asks."""

from __future__ import annotations

import collections
import itertools

from .exchanges import exchange_question, is_ambiguous
from .journal import Journal, Record, is_answered, name_of_question, only
from .labels import ANY, UNNUMBERED, Branch, Owners, label_of
from .scope import Shared


class Repeats:
    """Numbers the questions of one scope that have one text. A branch gets the numbers that it has had before."""

    def __init__(self, journal: Journal, text: str, outer: str) -> None:
        self._journal, self._text, self._owners = journal, text, Owners()
        self._unnumbered: dict[
            str, Record
        ] = {}  # the branch and the answer of each question of such branches, by name
        self._free: dict[
            int, str
        ] = {}  # the label of each recorded number that this replay has not used
        self._by_label: dict[str, collections.deque[int]] = collections.defaultdict(
            collections.deque
        )
        asked, number = journal.about.get("asked", {}), 1
        while (entry := asked.get(name_of_question(self._numbered(number)))) is not None:
            self._free[number] = label = label_of(entry) if entry.get("step", "") == outer else ANY
            self._by_label[label].append(number)
            self._owners.add(text, label)
            if label == UNNUMBERED:
                answer = only(journal.questions.get(self._numbered(number), {}), "answer")
                self._unnumbered[name_of_question(self._numbered(number))] = (
                    only(entry, "branch") | answer
                )
            number += 1
        self._new_numbers = itertools.count(number)

    def doubt(self) -> str:
        """Return the question whether unnumbered branches may get their answers by arrival, unless that is harmless or allowed."""
        question = exchange_question(self._text)
        if is_ambiguous([*self._unnumbered.values()]):
            if not is_answered(self._journal, question):
                return question
            self._journal.forget(question)
            for name in self._unnumbered:
                self._journal.note_asked(name, {"branch": ANY})
        self._unnumbered.clear()
        return ""

    def next_text(self, branch: Branch) -> str:
        """Return the text of the next such question in a branch."""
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
        return self._numbered(number)

    def _numbered(self, number: int) -> str:
        return f"{self._text} #{number}" if number > 1 else self._text


def text_in_step(journal: Journal, text: str, outer: str) -> str:
    """Return the text of a question. It names its step if another step has asked the same, so that they share no answer."""
    entry = journal.about.get("asked", {}).get(
        name_of_question(text)
    )  # formats before 4 have no entries
    if entry is None or entry.get("step", "") == outer:
        return text
    return f"{text} (in step {outer!r})" if outer else f"{text} (in the workflow)"


def withdraw_unreached(shared: Shared) -> None:
    """Withdraw the program's questions that an execution has not reached, although it got as far as it could.

    A question stops all branches, so a run that asks may not have reached the open questions of its other branches. These
    stay. A withdrawn question keeps its deadline, in case the program reaches it later.
    """
    journal = shared.journal
    still_open = [text for text in journal.questions if not is_answered(journal, text)]
    stops = [shared.asked[text] for text in still_open if text in shared.asked]
    has_main_stopped = any(not asked.is_side for asked in stops)
    for text in still_open:
        entry = journal.about.get("asked", {}).get(name := name_of_question(text))
        if (
            entry is not None
            and text not in shared.asked
            and (not stops or (has_main_stopped and "side" not in entry))
        ):
            journal.note_asked(name, only(journal.questions[text], "until"))
            journal.forget(text)
