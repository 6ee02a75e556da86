# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Durable runs with recent features of Python, and across an upgrade of Python."""

import concurrent.futures
import dataclasses
import math
from typing import TYPE_CHECKING

import pytest
from runs import advance
from test_durable_rules import WAIT, calls, program

from hawserdb import Invalid, durable
from hawserdb._codec import convert, state
from hawserdb.durable._journal import functions

__all__ = ["program"]

# Python compiles each of these differently in some releases.
LAMBDAS = {
    "lambda user: {'to': user, 'text': 'hello'}": "a008ac6e",
    "lambda users: [str(user) + '!' for user in users]": "2dcb17c8",
    "lambda users: any(user in {'ada', 'bob'} for user in users)": "774b5893",
    "lambda user: 'Dear %s, %r is 100%% ready' % (user, user)": "3b39f29d",
    "lambda user: sorted(user, key=lambda item: item.name, reverse=True)": "73173ab9",
    "[lambda: name for name in 'a'][0]": "79c552f1",
}


@pytest.mark.parametrize("source", LAMBDAS)
def test_the_portable_name_of_a_lambda_is_the_same_in_every_python(source):
    function = eval(source, {"__name__": "shop"})
    assert functions.name_of(function, is_portable=True) == f"shop:<lambda {LAMBDAS[source]}>"


@pytest.mark.parametrize(
    "call",
    [
        "notify(lambda: {'to': 'ada', 'text': 'hello'})",
        "durable.step(lambda: note({'to': 'ada', 'text': 'hello'}['to']))()",
        "await run.step('notify', lambda: note({'to': 'ada', 'text': 'hello'}['to']))",
    ],
)
def test_a_call_with_a_lambda_keeps_its_record_under_another_compiler(program, monkeypatch, call):
    top = "@durable.step\ndef notify(message):\n    return note(message()['to'])"
    program.deploy(call, WAIT, top=top)
    name_of_code = functions._name_of_code
    monkeypatch.setattr(
        functions, "_name_of_code", lambda code: name_of_code(code).replace("<lambda ", "<lambda 0")
    )
    assert program.deploy("await run.step('audit', int)", f"return {call}", top=top) == "ada"
    assert calls == ["ada"]


def test_annotations_may_exist_only_for_type_checkers(db):
    if TYPE_CHECKING:
        from decimal import Decimal

    def tenant_of(price: Decimal) -> Decimal:
        return price

    @durable.step
    def double(price: Decimal) -> Decimal:
        return 2 * price

    @durable.workflow(limit=durable.Limit(concurrency=1, key=tenant_of))
    def total(run, price: Decimal) -> Decimal:
        return double(price=price)

    assert total.run("a", price=21) == 42
    with db.agent("shop").claim() as own:
        assert own.effect("double", tenant_of, price=3) == 3


@pytest.mark.parametrize("restore", [state.convert, convert.convert], ids=["state", "effect"])
def test_a_field_needs_its_type_only_if_it_has_a_value(restore):
    if TYPE_CHECKING:
        from decimal import Decimal

    @dataclasses.dataclass
    class Order:
        number: int
        price: Decimal | None = None

    assert restore({"number": 1, "price": None}, Order) == Order(1)
    with pytest.raises((NameError, Invalid), match="import it outside of TYPE_CHECKING"):
        restore({"number": 1, "price": "9.90"}, Order)


def test_a_step_may_use_a_pool_of_interpreters(db):
    @durable.step
    def factorials(numbers):
        with concurrent.futures.InterpreterPoolExecutor(1) as pool:
            return list(pool.map(math.factorial, numbers))

    assert advance(db, durable.workflow(lambda run: factorials([3, 4])), "a") == [6, 24]
