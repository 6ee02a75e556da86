# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Errors have reason codes, and questions have kinds."""

import secrets

import pytest
from runs import advance

from hawserdb import HawserError, Invalid, durable


def test_a_gap_in_a_session_has_a_reason_code(db):
    db.agent("a").save({})
    session = secrets.token_hex(16)
    db.call("POST", "messages/a", query={"session": session, "sequence": 1}, body=b"1")
    with pytest.raises(Invalid) as raised:
        db.call("POST", "messages/a", query={"session": session, "sequence": 3}, body=b"3")
    assert raised.value.reason_code == "sequence_gap"


@pytest.mark.parametrize(
    ("path", "options"),
    [
        ("later", {}),
        ("renew", {"query": {"later": 1}}),
        ("renew", {"headers": {"Hawser-Later": "1"}}),
        ("renew", {"body": b'{"leases": [], "later": 1}'}),
        ("renew", {"body": b'{"leases": [], "reports": [{"later": 1}]}'}),
    ],
)
def test_a_request_that_a_node_does_not_know_asks_for_an_upgrade(db, path, options):
    with pytest.raises(HawserError, match="upgrade all nodes before their clients"):
        db._transport.call("POST", path, **options)


def test_another_invalid_request_asks_for_no_upgrade(db):
    with pytest.raises(Invalid) as raised:
        db._transport.call("POST", "renew", body=b'{"leases": 1}')
    assert "upgrade" not in str(raised.value)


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
