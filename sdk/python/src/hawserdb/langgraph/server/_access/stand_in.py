# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stands in for the objects in a user's fields that storage cannot keep, such as the ids of a database driver."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Mapping
from typing import Any, NoReturn

from .._common.wire import Json

MAX_TEXT = 1000  # characters
Path = list[str | int]
Found = tuple[
    Path, str | None
]  # the place of an object within a field's JSON form, and the object's text if it has one


class ChangedField(RuntimeError):
    """Code has read a field of a user that storage has changed."""

    def __init__(self, name: str) -> None:
        super().__init__(
            f"the user's field {name!r} was not stored unchanged, so a run or a cron cannot read it; "
            "return it from authenticate as a string or another JSON value, and update the user's crons"
        )


class StandIn:
    """Provides the text and the stored attributes of an object. Any other use raises ChangedField."""

    def __init__(self, field: str, text: str | None, attributes: Json) -> None:
        self.__field, self.__text, self.__attributes = field, text, attributes

    def __refuse(self, *_: object) -> NoReturn:
        raise ChangedField(self.__field)

    def __str__(self) -> str:
        return self.__refuse() if self.__text is None else self.__text

    def __repr__(self) -> str:
        return f"<an object of the user's field {self.__field!r}>"

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # as during a copy
            raise AttributeError(name)
        return self.__attributes[name] if name in self.__attributes else self.__refuse()

    __eq__ = __hash__ = __bool__ = __iter__ = __getitem__ = __contains__ = __len__ = __int__ = (
        __refuse
    )


def objects_in(value: Any, form: Any, path: Path | None = None) -> Iterator[Found]:
    """Yield the parts of a value that differ from their JSON form, the innermost first."""
    path = path or []
    if isinstance(form, dict):
        items = (
            {str(key): item for key, item in value.items()} if isinstance(value, Mapping) else {}
        )
        for key, part in form.items():
            yield from objects_in(
                items[key] if key in items else getattr(value, key, part), part, [*path, key]
            )
        is_kept = isinstance(value, Mapping) and value.keys() == form.keys()
    elif isinstance(form, list):
        for index, (item, part) in enumerate(
            zip(value if isinstance(value, Collection) else (), form, strict=False)
        ):
            yield from objects_in(item, part, [*path, index])
        is_kept = isinstance(value, list)
    else:
        is_kept = type(value) is type(form) and value == form
    if not is_kept:
        kind: Any = type(value)
        has_text = kind.__str__ is not object.__str__ and not isinstance(form, (dict, list))
        yield path, (text if has_text and len(text := str(value)) <= MAX_TEXT else None)


def with_stand_ins(field: str, form: Any, objects: list[Found], *, only_lost: bool = False) -> Any:
    """Return a field's JSON form with a stand-in for each object. ``only_lost`` keeps the objects that have a JSON form."""
    root = [copy.deepcopy(form)]
    for path, text in objects:
        parent: Any = root
        *outer, last = 0, *path
        for key in outer:
            parent = parent[key]
        if parent[last] is None or not only_lost:
            parent[last] = StandIn(
                field, text, parent[last] if isinstance(parent[last], dict) else {}
            )
    return root[0]
