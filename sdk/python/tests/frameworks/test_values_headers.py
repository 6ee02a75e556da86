# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The mappings of real HTTP clients as results of steps."""

from __future__ import annotations

import json

import httpx
import pytest
import requests
import starlette.datastructures
import urllib3

from hawserdb._codec.values import Values

ITEMS = {"ETag": "7", "Set-Cookie": "a=1"}


@pytest.mark.parametrize(
    "cls",
    [
        httpx.Headers,
        requests.structures.CaseInsensitiveDict,
        urllib3.HTTPHeaderDict,
        starlette.datastructures.Headers,
    ],
)
def test_headers_ignore_case_with_and_without_their_class(cls):
    kept = json.loads(json.dumps(Values(keep_subclasses=True).pack("result", cls(ITEMS), "it")))
    back = Values().unpack("result", kept)
    assert (type(back), back, back["ETAG"]) == (cls, cls(ITEMS), "7")
    assert kept["result"] == dict(cls(ITEMS).items())
    kept["result_types"][-1][2] = "gone:Missing"
    assert Values().unpack("result", kept).get("ETAG") == "7"


def test_repeated_headers_stay_apart():
    values = Values(keep_subclasses=True)
    back = values.unpack(
        "result", values.pack("result", httpx.Headers([("a", "1"), ("A", "2")]), "it")
    )
    assert back.get_list("a") == ["1", "2"]
