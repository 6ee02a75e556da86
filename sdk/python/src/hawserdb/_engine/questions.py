# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the questions of different steps apart, and withdraws those that the program no longer asks."""

from __future__ import annotations

from .journal import Journal, is_answered, name_of_question, only
from .scope import Shared


def text_in_step(journal: Journal, text: str, outer: str) -> str:
    """Return the text of a question. It names its step if another step has asked the same, so that they share no answer."""
    entry = journal.about.get("asked", {}).get(name_of_question(text))  # formats before 4 have no entries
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
        if entry is not None and text not in shared.asked and (not stops or (has_main_stopped and "side" not in entry)):
            journal.note_asked(name, only(journal.questions[text], "until"))
            journal.forget(text)
