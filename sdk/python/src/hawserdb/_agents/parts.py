# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds and patches the parts of a state: the containers and objects that a step can hold."""

from __future__ import annotations

import collections
import dataclasses
from typing import Any

from .._base.errors import Invalid
from .._codec import state as _state

_SCALARS = (str, int, float, bytes, type(None))
_COLLECTIONS = (list, tuple, set, collections.deque)
_EXTRA = "model_extra"  # the read-only property with the undeclared fields of a pydantic model


@dataclasses.dataclass
class Part:
    """A container or an object in a state."""

    value: Any
    path: str
    content: dict[Any, Any]
    """A shallow copy, because a replaced part can share inner parts with the new state."""
    is_shared: bool = False
    """Whether the state has the part in several places."""

    def has_changed(self) -> bool:
        """Compare the part with its copy: scalars by value, and inner parts by identity."""
        now = _content_of(self.value) or {}
        return now.keys() != self.content.keys() or not all(
            _is_same(item, self.content[key]) for key, item in now.items()
        )


def _is_same(a: Any, b: Any) -> bool:
    return a is b or (isinstance(a, _SCALARS) and type(a) is type(b) and a == b)


def _content_of(value: Any) -> dict[Any, Any] | None:
    """Return the items or fields of a part, or None if the value is no part."""
    if isinstance(value, _SCALARS):
        return None
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, _COLLECTIONS):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if not _state.kind_of(value):
        return None
    content = dict(vars(value))
    if getattr(value, _EXTRA, None) is not None:
        content[_EXTRA] = getattr(value, _EXTRA)
    return content


def parts_of(state: Any) -> dict[int, Part]:
    """Return the parts of a state by their ``id``."""
    found: dict[int, Part] = {}
    pending = [("", state)]
    while pending:
        path, value = pending.pop()
        if id(value) in found:
            found[id(value)].is_shared = True
        elif (content := _content_of(value)) is not None:
            found[id(value)] = Part(value, path or "/", content)
            pending += [(f"{path}/{key}", item) for key, item in content.items()]
    return found


def patch(old: Any, new: Any, parts: dict[int, Part]) -> Any:
    """Return ``new``, reusing the containers of ``old``. ``parts`` are those of the old state.

    An expression such as ``turn.state["log"].append(turn.receive())`` still refers to one of them.
    """
    part = parts.get(id(old))
    if part is None:
        return new
    if type(old) is not type(new) or part.is_shared:  # a patch would change its other places too
        return _unless_equal(old, new)
    if isinstance(old, list):
        old[:] = [*map(_unless_equal, old, new, strict=False), *new[len(old) :]]
    elif isinstance(old, dict):
        items = {key: patch(old.get(key), item, parts) for key, item in new.items()}
        old.clear()
        old.update(items)
    elif _state.kind_of(old):
        for name, item in (_content_of(new) or {}).items():
            patched = patch(getattr(old, name, None), item, parts)
            if name != _EXTRA or dataclasses.is_dataclass(old):
                object.__setattr__(old, name, patched)
    else:
        return _unless_equal(old, new)
    return old


def _is_equal(old: Any, new: Any) -> bool:
    """Compare two values, including the fields that their ``__eq__`` ignores."""
    if old != new or isinstance(old, bool) != isinstance(new, bool):
        return False
    if isinstance(old, set):  # equal sets can differ in their order
        return True
    before = _content_of(old) or {}
    after = _content_of(new) or {}
    keys = before.keys() & after.keys()
    if dataclasses.is_dataclass(old):  # only the constructor's fields are decoded
        keys &= {field.name for field in dataclasses.fields(old) if field.init}
    return all(_is_equal(before[key], after[key]) for key in keys)


def _unless_equal(old: Any, new: Any) -> Any:
    """Return ``new``, or ``old`` if both are stored alike, such as an object and its dict."""
    if _is_equal(old, new):
        return old
    if isinstance(old, _SCALARS) or isinstance(new, _SCALARS):
        return new
    try:
        return old if _state.encode(old) == _state.encode(new) else new
    except Invalid:  # only the enclosing model can encode the value
        return new
