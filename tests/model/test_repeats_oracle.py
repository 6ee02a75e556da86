# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The boundaries of the allowances in the checks of reports."""

import collections

import pytest

from model.invariants import Violation
from model.repeats.oracle import Entry, Harm, Oracle

THREAD = "00000000-0000-4000-8000-00000000000a"
OTHER_THREAD = "00000000-0000-4000-8000-00000000000b"


def warn(agent, kind):
    """Play a round with one warning, after a delete and the undone work of a desk and a thread."""
    oracle = Oracle()
    oracle.note_activity("desks/a")
    oracle.note_activity(THREAD)
    oracle.end_round()
    oracle.deleted.add("notes/a")
    oracle.rewind(collections.Counter())
    oracle.announce([Entry(agent, kind, "")], [])
    oracle.end_round()


@pytest.mark.parametrize(
    ("allowed", "needless"),
    [
        (("notes/a", "unknown"), ("notes/b", "unknown")),
        (("notes/a", "unknown"), ("notes/a", "work_repeats")),
        (("desks/a", "messages_lost"), ("bank/a", "messages_lost")),
        (("desks/a", "effects"), ("desks/a", "work_repeats")),
        ((f"server/work/{THREAD}", "work_starts"), (f"langgraph/{THREAD}", "work_starts")),
        ((f"server/work/{THREAD}", "work_starts"), (f"server/work/{OTHER_THREAD}", "work_starts")),
    ],
)
def test_an_allowance_ends_at_its_boundary(allowed, needless):
    warn(*allowed)
    with pytest.raises(Violation, match="repeats nothing"):
        warn(*needless)


def test_a_later_command_excuses_only_the_earlier_warnings():
    oracle = Oracle()
    oracle.announce([Entry("runs/a", "work_repeats", "")], [])
    oracle.announce([Entry("runs/b", "work_repeats", "")], [])
    with pytest.raises(Violation, match="runs/b"):
        oracle.end_round()


def test_a_full_restore_brings_back_only_the_reports_that_were_open():
    oracle = Oracle()
    oracle.announce([Entry("runs/earlier", "work_repeats", "")], [])
    oracle.supersede()
    oracle.end_round()

    oracle.announce([Entry("runs/open", "work_repeats", "")], [])
    archived = oracle.open_reports()
    oracle.announce([Entry("runs/later", "work_repeats", "")], [])
    oracle.supersede()
    oracle.end_round()

    oracle.announce(archived.entries, archived.existing)
    oracle.observe(Harm.PAYMENT, "o1", ["runs/open"])
    for agent in ("runs/earlier", "runs/later"):
        with pytest.raises(Violation, match=f"reports nothing for {agent}"):
            oracle.observe(Harm.PAYMENT, "o1", [agent])
