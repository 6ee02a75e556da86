# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recorded values and digests after a deploy has moved or changed their classes."""

from __future__ import annotations

import gc
import importlib
import sys
import uuid

import pytest
from runs import advance
from test_values import stored

from hawserdb import Invalid, durable
from hawserdb._codec import digests as _digests
from hawserdb._codec.values import Values
from hawserdb.durable._journal.failure import check_error_class, pack_error, unpack_error

IMPORTS = """
import datetime, enum, typing, uuid, pydantic, pydantic.dataclasses
from dataclasses import dataclass, field
"""
FORMATS = [{}, {"keep_subclasses": True}]


@pytest.fixture
def deploy(tmp_path, monkeypatch):
    """Replaces the program with new modules, and returns the first.

    A module whose name ends in _lazy is not imported.
    """
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def unload():
        for file in tmp_path.glob("*.py"):
            file.unlink()
            for value in list(vars(sys.modules.pop(file.stem, gc)).values()):
                if isinstance(value, type) and value.__module__ == file.stem:
                    # Caches keep the class alive, unlike the end of a process.
                    value.__qualname__ = "Unloaded"

    def load(**modules):
        unload()
        for name, source in modules.items():
            (tmp_path / f"{name}.py").write_text(IMPORTS + source)
        importlib.invalidate_caches()
        return next(
            iter([importlib.import_module(name) for name in modules if not name.endswith("_lazy")])
        )

    yield load
    unload()


# The source of a class, and the arguments of an instance.
CLASSES = [
    ("@dataclass\nclass Receipt:\n number: int", {"number": 1}),
    (
        "@dataclass\nclass Receipt:\n number: int\n def __post_init__(self): self.text = 'a'",
        {"number": 1},
    ),
    ("class Receipt(pydantic.BaseModel):\n number: int", {"number": 1}),
    ("class Receipt(pydantic.BaseModel):\n url: pydantic.HttpUrl", {"url": "https://example.com/"}),
    ("class Receipt(typing.NamedTuple):\n number: int", {"number": 1}),
    ("class Receipt(enum.Enum):\n PAID = 1", {"value": 1}),
]


@pytest.mark.parametrize("options", FORMATS)
@pytest.mark.parametrize("old_module", ["from billing import Receipt", "", None])
@pytest.mark.parametrize(("source", "arguments"), CLASSES)
def test_a_moved_class_is_found(deploy, source, arguments, old_module, options):
    kept = stored(
        Values(**options).pack("result", [deploy(shop=source).Receipt(**arguments)], "it")
    )
    billing = deploy(billing=source, **({} if old_module is None else {"shop": old_module}))
    Values().check_restorable("result", kept)
    [back] = Values().unpack("result", kept)
    assert (type(back), back) == (billing.Receipt, billing.Receipt(**arguments))


@pytest.mark.parametrize(("source", "arguments"), CLASSES)
def test_a_moved_class_is_never_guessed(deploy, source, arguments):
    kept = stored(Values().pack("result", deploy(shop=source).Receipt(**arguments), "it"))
    deploy(billing=source, shipping=source)
    with pytest.raises(Invalid, match="may have moved to billing:Receipt or shipping:Receipt"):
        Values().unpack("result", kept)

    kept["result_types"][-1][2] = "shop_lazy:Receipt"
    deploy(shipping=source, shop_lazy=source)
    with pytest.raises(Invalid, match="class shop_lazy:Receipt not found"):
        Values().unpack("result", kept)
    assert "shop_lazy" not in sys.modules

    kept["result_types"][-1][2] = "shop:Receipt"
    billing = deploy(
        billing=source.replace("Receipt", "Bill"),
        shipping=source,
        shop="from billing import Bill as Receipt",
    )
    assert type(Values().unpack("result", kept)) is billing.Bill

    billing = deploy(billing=source, shipping="@dataclass\nclass Receipt:\n parcel: str = ''")
    assert type(Values().unpack("result", kept)) is billing.Receipt


def test_a_moved_subclass_is_found(deploy):
    source = "class Receipt(dict): pass"
    kept = stored(
        Values(keep_subclasses=True).pack("result", deploy(shop=source).Receipt(a=1), "it")
    )
    billing = deploy(billing=source)
    assert type(Values().unpack("result", kept)) is billing.Receipt


def test_a_moved_error_is_found(deploy):
    source = "class ShopError(Exception): pass\nclass Declined(ShopError): pass"
    kept = stored(pack_error(deploy(shop=source).Declined("no")))
    for others in (
        {},
        {"shop": "from billing import *", "bank": source},
        {"bank": "class Declined(KeyError): pass"},
    ):
        billing = deploy(billing=source, **others)
        check_error_class(kept)
        assert type(unpack_error(kept)) is billing.Declined


def test_only_an_ambiguous_class_that_selects_a_clause_is_refused(deploy):
    # No other test may define a class with this name.
    source = "class Bounced(Exception): pass"
    declined, wrapper = deploy(shop=source).Bounced("no"), ValueError("no")
    wrapper.__cause__ = declined
    plain, group, caused = (
        stored(pack_error(error)) for error in (declined, ExceptionGroup("", [declined]), wrapper)
    )
    deploy(billing="")
    check_error_class(plain)  # no clause can name a class that is gone

    deploy(billing=source, bank=source)
    check_error_class(caused)
    assert type(unpack_error(caused)) is ValueError
    with pytest.raises(Invalid, match="may have moved to bank:Bounced or billing:Bounced"):
        check_error_class(group)


def test_a_replay_does_not_guess_the_class_of_an_error(db, deploy):
    source = "class Declined(Exception): pass"
    program = deploy(shop=source)

    def charge():
        raise program.Declined("no")

    @durable.workflow
    def order(run):
        try:
            run.step("charge", charge, retries=0)
        except program.Declined:
            outcome = "declined"
        except Exception:
            outcome = "broken"
        run.ask("Continue?")
        return outcome

    assert advance(db, order, "a").questions
    durable.answer("a", "yes")
    program = deploy(billing=source, bank=source)
    with pytest.raises(Invalid, match="may have moved to bank:Declined or billing:Declined"):
        order.run("a")

    program = deploy(billing=source, bank=source, shop="from billing import Declined")
    assert order.run("a") == "declined"


HEADS = [
    "@dataclass(frozen=True)\nclass Order:",
    "@pydantic.dataclasses.dataclass(frozen=True)\nclass Order:",
    "class Order(pydantic.BaseModel, frozen=True):",
    "class Order(typing.NamedTuple):",
]


def order(head, *fields):
    return (
        "\n ".join([head, "number: int", *fields])
        + "\n@dataclass\nclass Cart:\n orders: typing.Any\n note: str = 'ü'"
    )


def arguments(shop, *, as_json=False, **more):
    first, second = shop.Order(number=1, **more), shop.Order(number=10)
    return [
        first,
        "text",
        {"a": [shop.Cart([second])]},
        *([] if as_json else [{first, second}, {1: second}, object()]),
    ]


@pytest.mark.parametrize("options", [*FORMATS, {"as_json": True}])
@pytest.mark.parametrize("head", HEADS)
def test_only_new_fields_with_defaults_match(deploy, head, options):
    as_json = "as_json" in options
    digest = Values(**options).digest(
        arguments(deploy(shop=order(head, "a: int = 1", "b: int = 2")), as_json=as_json)
    )

    def matches(*fields, **more):
        return Values(**options).matches(
            arguments(deploy(shop=order(head, *fields)), as_json=as_json, **more), digest
        )

    assert matches("a: int = 1", "b: int = 2", "z: typing.Optional[str] = None")
    assert matches("x: int = 0", "a: int = 1", "y: tuple = (1,)", "b: int = 2", "z: str = ''")
    assert not matches("a: int = 5", "b: int = 2", "z: int = 0")
    assert not matches("a: int = 1", "b: int = 2", "z: int = 0", z=1)
    assert not matches("a: int = 1", "b: int = 2", "z: int = 0", b=3)
    assert not matches("a: int = 1")


@pytest.mark.parametrize("options", FORMATS)
@pytest.mark.parametrize("factory", ["list", "uuid.uuid4", "lambda: Cart([])"])
@pytest.mark.parametrize(
    ("head", "field"),
    [(HEADS[0], "field"), (HEADS[1], "pydantic.Field"), (HEADS[2], "pydantic.Field")],
)
def test_a_new_field_may_have_a_factory(deploy, head, field, factory, options):
    old = deploy(shop=order(head)).Order(number=1)
    digest, kept = (
        Values(**options).digest([old]),
        stored(Values(**options).pack("result", old, "it")),
    )
    shop = deploy(shop=order(head, f"extra: typing.Any = {field}(default_factory={factory})"))
    back = Values().unpack("result", kept)
    assert isinstance(back.extra, (list, uuid.UUID, shop.Cart))
    assert Values(**options).matches([back], digest)
    assert Values(**options).matches([shop.Order(number=1)], digest)
    assert not Values(**options).matches([shop.Order(number=2)], digest)


def test_a_model_that_writes_itself_may_gain_fields(deploy):
    source = (
        "class Line(pydantic.BaseModel):\n n: int\n %s\nclass Link(pydantic.BaseModel):\n url: "
        "pydantic.HttpUrl\n line: Line"
    )
    values = {"url": "https://example.com/", "line": {"n": 1}}
    digest = Values().digest([deploy(shop=source % "").Link(**values)])
    link = deploy(shop=source % "note: str = pydantic.Field('', alias='Note')").Link(**values)
    assert Values().matches([link], digest)
    kept = Values().pack("result", link, "it")
    deploy(shop=source % "")
    with pytest.raises(Invalid, match="lacks the recorded field 'Note'"):
        Values().check_restorable("result", kept)


def test_the_search_is_bounded(deploy, monkeypatch):
    fields = [f"f{n}: int = 0" for n in range(60)]
    digest = Values().digest(
        [deploy(shop=order(HEADS[0], *fields[:20], *fields[21:40], *fields[41:])).Order(1)]
    )
    shop = deploy(shop=order(HEADS[0], *fields))
    assert Values().matches([shop.Order(1)], digest)
    attempts = []
    monkeypatch.setattr(_digests, "digest_of", lambda parts: attempts.append(1))
    assert not Values().matches([shop.Order(2)], digest)
    assert len(attempts) == _digests.MAX_ATTEMPTS
    attempts.clear()
    assert not Values().matches([shop.Order(2), "x" * 4_000_000], digest)
    assert len(attempts) <= 100


@pytest.mark.parametrize("options", FORMATS)
@pytest.mark.parametrize("head", HEADS)
def test_a_class_may_gain_fields_but_an_old_class_is_detected(deploy, head, options):
    old = stored(Values(**options).pack("input", deploy(shop=order(head)).Order(number=1), "it"))
    shop = deploy(shop=order(head, "coupon: str = 'none'"))
    Values().check_restorable("input", old)
    assert Values().unpack("input", old) == shop.Order(number=1)
    new = stored(Values(**options).pack("input", [shop.Order(number=1, coupon="spring")], "it"))
    deploy(shop=order(head))
    with pytest.raises(Invalid, match="lacks the recorded field"):
        Values().check_restorable("input", new)
    deploy(shop="")
    with pytest.raises(Invalid, match="class shop:Order not found"):
        Values().check_restorable("input", new)


def test_a_named_tuple_may_gain_a_field_in_the_middle(deploy):
    kept = Values(keep_subclasses=True).pack(
        "result", deploy(shop=order(HEADS[3], "b: int = 2")).Order(1, 7), "it"
    )
    deploy(shop=order(HEADS[3], "a: int = 0", "b: int = 2"))
    assert Values().unpack("result", kept) == (1, 0, 7)
