# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import pytest
import released


def test_programs_for_the_listed_api_still_work():
    released.check("python.txt")


@pytest.mark.parametrize(
    ("now", "breaks"),
    [
        (lambda name, state=None, more=1, *, labels=(), schema="": 0, False),
        (lambda name="", state=None, labels=(): 0, False),
        (lambda name, state, *, labels=(): 0, True),
        (lambda name, state=None, *, labels=(), schema: 0, True),
        (lambda name, *, state=None, labels=(): 0, True),
        (lambda agent, state=None, *, labels=(): 0, True),
        (lambda name, state=None: 0, True),
    ],
)
def test_the_list_tells_the_changes_that_break_programs(now, breaks):
    was = released.of_function("save", lambda name, state=None, *, labels=(): 0)
    assert bool(released.lacking(was, set(released.of_function("save", now)))) == breaks
