# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Whether a workflow may register a cleanup.

The answer comes from bytecode, which differs between releases of Python.
"""

import pytest

from hawserdb.durable._runner.resume import _mentions_cleanup


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("run.on_cancel('a', print)", True),
        ("copy = other; run.on_cancel('a', print, copy)", True),  # one instruction stores and loads
        ("print(other, run.on_cancel('a', print))", True),  # one instruction loads two variables
        ("run.on_cancel('a', lambda: run)", True),  # the run is in a cell
        (
            "".join(f"other.name{number}; " for number in range(300)) + "run.on_cancel('a', print)",
            True,
        ),
        ("other.on_cancel()", False),
    ],
    ids=["plain", "store", "two loads", "cell", "many names", "another object"],
)
def test_a_call_of_on_cancel_is_found(body, expected):
    names = {}
    exec(f"def workflow(run, other): {body}", names)
    assert _mentions_cleanup(names["workflow"]) is expected
