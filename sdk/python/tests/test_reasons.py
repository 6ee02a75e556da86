# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Errors have reason codes, and questions have kinds.

The tests also pass if $HAWSER_BINARY is release 0.3.0.
"""

import secrets

import pytest
from runs import advance

from hawserdb import Invalid, durable
from hawserdb._base.errors import from_problem


def test_a_gap_in_a_session_has_a_reason_code(db):
    db.agent("a").save({})
    session = secrets.token_hex(16)
    db.call("POST", "messages/a", query={"session": session, "sequence": 1}, body=b"1")
    with pytest.raises(Invalid) as raised:
        db.call("POST", "messages/a", query={"session": session, "sequence": 3}, body=b"3")
    assert raised.value.reason_code == "sequence_gap"


@pytest.mark.parametrize(
    ("sent", "expected"),
    [({}, "inbox_full"), ({"reason_code": ""}, ""), ({"reason_code": "new"}, "new")],
)
def test_only_the_text_of_an_old_node_counts(sent, expected):
    error = from_problem({"code": "overloaded", "detail": "the inbox is full", **sent})
    assert error.reason_code == expected


def test_a_program_may_ask_in_the_words_of_a_failure(db):
    asks = durable.workflow(
        lambda run: run.ask("The run has failed: no. Try it again?", choices=["again"])
    )
    advance(db, asks, "a")
    assert durable.status("a", hawser=db).state == "waiting"
    assert db.agent("runs/a").show().version.labels["question_kind"] == "program"
    durable.answer("a", "again", hawser=db)
    advance(db, asks, "a")
    assert durable.status("a", hawser=db).state == "done"


def test_a_failure_does_not_depend_on_its_words(db, monkeypatch):
    monkeypatch.setattr("hawserdb.durable._runner.resume.failure_question", lambda _: "Once more?")
    divisors = [1, 0]
    divides = durable.workflow(lambda run: run.step("divide", lambda: 1 / divisors.pop()))
    with pytest.raises(ZeroDivisionError):
        divides.run("a", hawser=db)
    status = durable.status("a", hawser=db)
    assert (status.state, status.reason, [*status.questions]) == (
        "failed",
        "ZeroDivisionError: division by zero",
        ["Once more?"],
    )
    assert db.agent("runs/a").show().version.labels["question_kind"] == "failed"
    durable.retry("a", hawser=db)
    advance(db, divides, "a")
    assert durable.status("a", hawser=db).state == "done"
