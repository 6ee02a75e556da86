# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Round trips of values and errors through JSON."""

from __future__ import annotations

import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import json
import pathlib
import subprocess
import sys
import traceback
import urllib.error
import uuid
import zoneinfo
from typing import Any

import numpy
import pydantic
import pytest

from hawserdb import Invalid, NotFound
from hawserdb._codec.values import Values
from hawserdb.durable._journal.failure import pack_error, scrub, unpack_error


class Size(str, enum.Enum):
    BIG = "big"


class Right(enum.Flag):
    READ, WRITE = 1, 2


class Mark(enum.Enum):
    NONE = object()


@dataclasses.dataclass(frozen=True, slots=True)
class Line:
    price: decimal.Decimal
    sizes: tuple[Size, ...]


class Invoice(pydantic.BaseModel, extra="allow"):
    total: decimal.Decimal = pydantic.Field(alias="Total")
    anything: Any = None


class Renamed(pydantic.BaseModel):
    outer_id: int = pydantic.Field(alias="id")
    id: int = pydantic.Field(alias="key")


class Link(pydantic.BaseModel):
    url: pydantic.HttpUrl


Point = collections.namedtuple("Point", "x y")
LINE = Line(decimal.Decimal("1.10"), (Size.BIG,))
VALUES = [
    *(
        decimal.Decimal("1.10"),
        uuid.UUID(int=7),
        b"\xff",
        bytearray(b"a"),
        1j,
        float("nan"),
        float("-inf"),
        "half \ud83d",
    ),
    *(
        datetime.date(2026, 1, 2),
        datetime.time(1, 2),
        datetime.timedelta(-1, 2, 3),
        datetime.datetime(2026, 1, 2, 3, 4, 5, 6),
    ),
    datetime.datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")),
    *(
        pathlib.Path("a/b"),
        pathlib.PureWindowsPath("c:/a"),
        {(1, 2)},
        frozenset({LINE}),
        {1: "a", "\ud83d": {(2,): None}},
    ),
    *(
        Size.BIG,
        Right.READ | Right.WRITE,
        {Size.BIG: 1},
        LINE,
        Point(1, (2,)),
        {"result_types": [[[], "decimal"]]},
    ),
    *(
        Invoice(Total="9.90", anything=[LINE], more={1}),
        Link(url="https://example.com/a"),
        pydantic.RootModel[list[int]]([1]),
    ),
    *(
        numpy.float32(0.1),
        numpy.float64("nan"),
        numpy.uint8(7),
        numpy.bool_(True),
        numpy.datetime64("2026-01-02T03", "ns"),
    ),
    numpy.array([[1, 2]], "int16"),
    *(
        Mark.NONE,
        Renamed(key=1, id=2),
        fractions.Fraction(1, 3),
        range(1, 9, 2),
        collections.deque([b"a"], 3),
    ),
    *(
        collections.Counter("aab"),
        collections.OrderedDict(a=1),
        collections.defaultdict(list, a=[1]),
    ),
    # An hour that the clocks skip.
    datetime.datetime(2026, 3, 29, 2, 30, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin")),
]


def stored(kept: dict[str, Any]) -> Any:
    """Return a value after a round trip through strict JSON in UTF-8."""
    return json.loads(json.dumps(kept, allow_nan=False, ensure_ascii=False).encode())


@pytest.mark.parametrize("value", VALUES, ids=ascii)
def test_a_value_comes_back(value: Any) -> None:
    for whole in (value, {"in": [value]}):
        back = Values().unpack("result", stored(Values().pack("result", whole, "it")))
        assert (type(back), repr(back)) == (type(whole), repr(whole))


def test_json_stays_readable() -> None:
    assert Values().pack("result", {"a": (1, "b")}, "it") == {"result": {"a": [1, "b"]}}
    assert Values().pack("result", LINE, "it")["result"] == {"price": "1.10", "sizes": ["big"]}
    assert Values().unpack("n", stored(Values().pack("n", 10**5000, "it"))) == 10**5000


@dataclasses.dataclass
class Holder:
    held: Any


def test_says_what_cannot_be_kept() -> None:
    with pytest.raises(Invalid, match=r"the result\['a'\]\[0\]: object cannot be kept"):
        Values().pack("result", {"a": [object()]}, "the result")


@pytest.mark.parametrize("options", [{}, {"as_json": True}, {"keep_subclasses": True}])
@pytest.mark.parametrize("wrap", [lambda v: v, lambda v: {"a": v}, lambda v: {1: (v,)}, Holder])
def test_a_circular_value_is_refused_without_exhausting_the_stack(options, wrap):
    """At the recursion limit, the finalizers of the program's other objects would fail."""
    depths = []

    class Watched(list):
        def __iter__(self):
            depths.append(len(traceback.extract_stack()))
            return super().__iter__()

    circle = Watched()
    circle.append(wrap(circle))
    with pytest.raises(Invalid, match="the result cannot be kept: it contains itself"):
        Values(**options).pack("result", circle, "the result")
    assert max(depths) < len(traceback.extract_stack()) + 20


@pytest.mark.parametrize("kind", ["enum", "dataclass", "named tuple", "model json"])
@pytest.mark.parametrize("name", ["this:s", "subprocess:Popen", "os:system"])
def test_runs_nothing_that_the_store_names(kind: str, name: str, tmp_path: pathlib.Path) -> None:
    kept = {"result": ["touch", str(tmp_path / "ran")], "result_types": [[[], kind, name]]}
    with pytest.raises(Invalid, match="cannot be restored"):
        Values().unpack("result", kept)
    assert Values().unpack("result", kept, strict=False) == kept["result"]
    assert "this" not in sys.modules
    assert not list(tmp_path.iterdir())


def test_arguments_count_by_their_values() -> None:
    digest = Values().digest
    assert digest([{"a": {8, 16, 0}, "b": 1}]) == digest([{"b": 1, "a": {0, 16, 8}}])
    assert digest([decimal.Decimal(1)]) != digest([decimal.Decimal(2)])
    assert digest([object()]) == digest([object()])


class Declined(Exception):
    def __init__(self, amount: decimal.Decimal, *, bank: object) -> None:
        super().__init__()
        self.amount, self.bank = amount, bank

    def __str__(self) -> str:
        return f"{type(self.bank).__name__} declines {self.amount}"


def raised(function: Any, *args: Any) -> BaseException:
    with pytest.raises(Exception) as caught:  # noqa: PT011
        function(*args)
    return caught.value


ERRORS = [
    (KeyError("a"), ["args"]),
    (KeyError(("a", 1)), ["args"]),
    (SystemExit(3), ["code"]),
    (NotFound("no agent", code="x"), ["code", "detail"]),
    (Declined(decimal.Decimal(1), bank=object()), ["amount"]),
    (raised(open, "/no/such/file"), ["errno", "filename"]),
    (raised(json.loads, "{"), ["pos"]),
    (raised(b"\xff".decode), ["start", "reason"]),
    (raised(Link.model_validate, {}), []),
    (ValueError("half \ud83d"), ["args"]),
    (subprocess.CalledProcessError(2, ["ls"], b"out"), ["returncode", "output"]),
]


@pytest.mark.parametrize(("error", "attributes"), ERRORS, ids=lambda item: type(item).__name__)
def test_an_error_comes_back(error: BaseException, attributes: list[str]) -> None:
    back = unpack_error(stored(pack_error(error)))
    assert isinstance(back, type(error))
    assert (type(back).__name__, str(back)) == (type(error).__name__, str(error))
    assert [getattr(back, name) for name in attributes] == [
        getattr(error, name) for name in attributes
    ]


def test_an_error_of_http_keeps_its_status() -> None:
    error = urllib.error.HTTPError("http://a/?key=hunter2", 402, "Pay", None, None)  # type: ignore[arg-type]
    kept = stored(pack_error(error))
    back: Any = unpack_error(kept)
    assert (type(back), back.code, str(back)) == (urllib.error.HTTPError, 402, str(error))
    assert "hunter2" not in json.dumps(kept)
    assert "402" in traceback.format_exception(back)[-1]
    assert (back.read(), getattr(back, "response", None)) == (b"", None)
    back.close()
    with pytest.raises(urllib.error.HTTPError):
        raise back
    if error.fp:
        error.close()


def test_errors_within_an_error_come_back() -> None:
    error = urllib.error.URLError(ConnectionRefusedError(111, "password=hunter22"))
    error.__cause__ = KeyError("a")
    error.__cause__.__cause__ = error
    kept = stored(pack_error(error))
    back: Any = unpack_error(kept)
    assert (type(back.reason), back.reason.errno, type(back.__cause__)) == (
        ConnectionRefusedError,
        111,
        KeyError,
    )
    assert "hunter22" not in json.dumps(kept)


def test_an_unknown_error_has_its_nearest_base() -> None:
    kept = pack_error(KeyError("a"))
    kept["classes"].insert(0, "gone:Missing")
    back = unpack_error(kept)
    assert (isinstance(back, KeyError), type(back).__name__, str(back)) == (True, "Missing", "'a'")


@pytest.mark.parametrize(
    "text",
    [
        "postgres://me:hunter22@db/x",
        "GET https://a/b?x=1&api_key=hunter22&y=2",
        "Authorization: Bearer hunter22",
        "sent bearer hunter22",
        "{'X-Api-Key': 'hunter22', 'a': 1}",
        '{"client_secret": "the hunter22"}',
        "password=hunter22 was refused",
        "Command '['db', '--password', 'hunter22']' failed",
        "the password 'hunter22' is wrong",
        "invalid token hunter22",
        "Incorrect key sk-proj-hunter22hunter22",
        "hwt_hunter22hunter22",
        "the value of a variable: from-hunter22",
    ],
)
def test_secrets_are_not_recorded(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOP_KEY", "from-hunter22")
    error = ValueError(text, [text.encode()], ["--token", "hunter22"])
    vars(error).update(token="hunter22", headers={"Cookie": "hunter22"})
    kept = pack_error(error)
    assert "hunter22" not in json.dumps(kept) + repr(vars(unpack_error(kept))) + repr(
        unpack_error(kept).args
    )


def test_other_text_stays() -> None:
    text = (
        "max_tokens=100 is above the basic limit of https://a/b?page=2; the token expired; "
        "KeyError: 'token'"
    )
    assert scrub(text) == text
