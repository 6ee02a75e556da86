# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The branches that have waited for the answer to another branch's question.

An open question stops its branch with an exception. Each branch that receives this exception was
waiting for the result of the asking branch, so in a replay it must not continue before the answer.
"""

from __future__ import annotations

from .events import Asked, Waited
from .journal import JournalView, name_of_question
from .labels import Branch, label_of
from .state import AskedEntry


def note_waiter(journal: JournalView, event: Waited) -> None:
    """Add a branch to the field "waiters" of a question."""
    name = name_of_question(event.asked.question)
    entry = journal.about.get("asked", {}).get(name)
    # Skip the asking branch, and the tasks that an agent's framework has started in it.
    if entry is None or _asker_of(event.asked).name in event.waiter.lineage:
        return
    waiters = entry.get("waiters", [])
    if event.waiter.name not in waiters:
        journal.note_asked(name, {"waiters": [*waiters, event.waiter.name]})


def has_same_asker(entry: AskedEntry, asked: Asked) -> bool:
    """Report whether a question comes from the branch for which its waiters have waited."""
    recorded = Branch(entry["agent"]["branch"]).label if "agent" in entry else label_of(entry)
    return recorded == _asker_of(asked).label


def _asker_of(asked: Asked) -> Branch:
    return asked.agent.call.branch if asked.agent else asked.branch
