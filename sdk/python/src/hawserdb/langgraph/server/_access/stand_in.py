# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replaces the objects in a user's fields that storage cannot keep, such as database ids."""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterator, Mapping
from typing import Any, NoReturn

from .._common.wire import Json

MAX_TEXT = 1000  # characters
Path = list[str | int]
# The place of an object within a field's JSON form, and the object's text if it has one.
Found = tuple[Path, str | None]


class ChangedField(RuntimeError):
    """Code has read a field of a user that storage has changed."""

    def __init__(self, name: str) -> None:
        super().__init__(
            f"the user's field {name!r} was not stored unchanged, "
            "so a run or a cron cannot read it; "
            "return it from authenticate as a string or another JSON value, "
            "and update the user's crons"
        )


class FieldStandIn:
    """Provides the text and the stored attributes of an object.

    Any other use raises ChangedField.
    """

    def __init__(self, field: str, text: str | None, attributes: Json) -> None:
        self.__field = field
        self.__text = text
        self.__attributes = attributes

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

    __eq__ = __hash__ = __bool__ = __int__ = __refuse
    __iter__ = __getitem__ = __contains__ = __len__ = __refuse


def objects_in(value: Any, form: Any, path: Path | None = None) -> Iterator[Found]:
    """Yield the parts of a value that differ from their JSON form, the innermost first."""
    path = path or []
    if isinstance(form, dict):
        is_mapping = isinstance(value, Mapping)
        fields = {str(key): item for key, item in value.items()} if is_mapping else {}
        for key, part in form.items():
            original = fields[key] if key in fields else getattr(value, key, part)
            yield from objects_in(original, part, [*path, key])
        is_kept = is_mapping and value.keys() == form.keys()
    elif isinstance(form, list):
        items = value if isinstance(value, Collection) else ()
        for index, (item, part) in enumerate(zip(items, form, strict=False)):
            yield from objects_in(item, part, [*path, index])
        is_kept = isinstance(value, list)
    else:
        is_kept = type(value) is type(form) and value == form
    if not is_kept:
        yield path, _text_of(value, form)


def _text_of(value: object, form: object) -> str | None:
    """Return the text of an object that defines ``__str__``, unless it is a container or long."""
    kind: Any = type(value)
    if kind.__str__ is object.__str__ or isinstance(form, (dict, list)):
        return None
    text = str(value)
    return text if len(text) <= MAX_TEXT else None


def with_stand_ins(field: str, form: Any, objects: list[Found], *, only_lost: bool = False) -> Any:
    """Return a field's JSON form with a stand-in for each object.

    ``only_lost`` keeps the objects that have a JSON form.
    """
    root = [copy.deepcopy(form)]
    for path, text in objects:
        parent: Any = root
        *outer, last = 0, *path
        for key in outer:
            parent = parent[key]
        if parent[last] is None or not only_lost:
            attributes = parent[last] if isinstance(parent[last], dict) else {}
            parent[last] = FieldStandIn(field, text, attributes)
    return root[0]
