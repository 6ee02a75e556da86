# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Effects that return pydantic models."""

import datetime
from dataclasses import dataclass
from decimal import Decimal

import pytest
from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    HttpUrl,
    RootModel,
    computed_field,
    field_validator,
)

from hawserdb import Hawser, Invalid


class Line(BaseModel):
    price: Decimal
    unit_count: int = Field(1, alias="unitCount")


class Invoice(BaseModel):
    model_config = ConfigDict(strict=True)
    lines: list[Line]
    due: datetime.date
    link: HttpUrl


class Total(BaseModel):
    model_config = ConfigDict(extra="forbid")
    net: int

    @field_validator("net")
    @classmethod
    def in_cents(cls, net):
        return 100 * net

    @computed_field
    def gross(self) -> int:
        return 2 * self.net


class Discount(Line):
    code: str


@dataclass
class Envelope:
    line: Line


LINE = Line(price="9.99", unitCount=3)


@pytest.mark.parametrize(
    ("value", "as_"),
    [
        (LINE, Line),
        (
            Invoice(
                lines=[LINE], due=datetime.date(2026, 1, 31), link=HttpUrl("https://example.com/1")
            ),
            Invoice,
        ),
        ({"a": [LINE]}, dict[str, list[Line]]),
        (Envelope(LINE), Envelope),
        (RootModel[list[Line]]([LINE]), RootModel[list[Line]]),
        (Total(net=3), Total),
        (Discount(price=1, code="new"), Line),
    ],
)
def test_the_first_call_and_a_replay_return_the_model(hawser, agent, value, as_):
    agent.save(0)
    assert agent.effect("bill", lambda: value, as_=as_) == value
    with Hawser(hawser.url) as other:
        assert other.agent(agent.name).effect("bill", pytest.fail, as_=as_) == value


def test_json_is_validated(agent):
    agent.save(0)
    assert agent.effect("good", lambda: {"price": "9.99", "unitCount": 3}, as_=Line) == LINE
    assert agent.effect("plain", lambda: LINE) == {"price": "9.99", "unit_count": 3}
    assert agent.effect("plain", pytest.fail, as_=Line) == LINE
    with pytest.raises(Invalid, match="cannot convert dict to Line"):
        agent.effect("bad", dict, as_=Line)
