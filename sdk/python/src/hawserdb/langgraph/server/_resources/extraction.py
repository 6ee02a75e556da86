# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The option ``extract`` of a search, which returns parts of each thread under aliases."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from starlette.exceptions import HTTPException

from .._common.wire import Json, plain

MAX_PATHS = 10
FIELDS = ("values", "metadata", "config", "interrupts")
_STEP = re.compile(r"\.([^.\[\]]+)|\[(-?[0-9]{1,9})\]")
_PATH = re.compile(rf"({'|'.join(FIELDS)})((?:{_STEP.pattern})*)")


class Path(NamedTuple):
    """A field of a thread, and the keys and indexes that lead to a part of it."""

    field: str
    steps: list[str | int]


def paths_in(options: Json) -> dict[str, Path]:
    """Return the paths of the option ``extract`` by alias. Raise 422 for a malformed option."""
    texts = options.get("extract", {})
    if len(texts) > MAX_PATHS:
        raise HTTPException(422, f"extract may have at most {MAX_PATHS} paths")
    return {alias: _parse(text) for alias, text in texts.items()}


def _parse(text: object) -> Path:
    match = _PATH.fullmatch(text) if isinstance(text, str) else None
    if not match:
        raise HTTPException(
            422,
            "each path of extract must have the form of values.messages[-1], "
            f"and begin with one of {', '.join(FIELDS)}",
        )
    return Path(match[1], [key or int(index) for key, index in _STEP.findall(match[2])])


def extract(thread: Json, paths: dict[str, Path]) -> Json:
    """Return the part of a thread at each path, or None where the thread has no such part."""
    fields = {name: plain(thread.get(name)) for name in {path.field for path in paths.values()}}
    return {alias: _follow(fields[path.field], path.steps) for alias, path in paths.items()}


def _follow(value: Any, steps: list[str | int]) -> Any:
    for step in steps:
        if isinstance(value, dict):
            value = value.get(step)
        elif isinstance(value, list) and isinstance(step, int) and -len(value) <= step < len(value):
            value = value[step]
        else:
            return None
    return value
