# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference gives every RPC and route exactly one rule for retries."""

import json
import re

from rules import PAGE, ROOT, listed


def rpcs():
    files = (ROOT / "api/hawser/v1").glob("*.proto")
    return [name for file in files for name in re.findall(r"\brpc (\w+)\(", file.read_text())]


def routes():
    paths = json.loads((ROOT / "gateway/openapi.json").read_text())["paths"]
    return [
        f"{method.upper()} {re.sub('{.*}', '*', path).removeprefix('/v1/')}"
        for path, methods in paths.items()
        for method in methods
    ]


def test_each_call_has_one_rule():
    calls = sorted(call for call, _ in listed())
    assert calls == sorted([*rpcs(), *routes()]), f"list each call once in {PAGE}"
