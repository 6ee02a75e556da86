# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the lists and dicts of a typed state whose items can be encoded and decoded separately.

That is possible if no code of the program sees the whole container: neither a validator or a
serializer of its field, nor a constructor of a class around it. The items may have such code.
"""

from __future__ import annotations

import dataclasses
import functools
import importlib
import json
import typing
from collections.abc import Callable
from typing import Any

from . import plain as _plain
from .computed import has_own_constructor
from .hints import Hint, Option, validate
from .per_class import per_class

# The methods through which a subclass of pydantic's BaseModel can see all its fields.
_MODEL_HOOKS = (
    "__init__",
    "__get_pydantic_core_schema__",
    "model_post_init",
    "model_dump",
    "model_validate",
    "model_validate_json",
)
# The keys of a pydantic schema with which a value depends on more than its JSON.
_SCHEMA_HOOKS = ("post_init", "custom_init", "serialization_exclude", "serialization_exclude_if")
Fields = dict[str, tuple[Any, "Shape | None"]]


class Shape:
    """The type of one place in a state. ``model`` is the innermost model around that place."""

    def __init__(self, annotation: Any, model: Any = None) -> None:
        self.hint = Hint(annotation)
        self._annotation, self._model = annotation, model
        options = [option for option in self.hint.options if option.cls is not type(None)]
        # Annotated can add a validator to a type.
        is_bare = len(options) == 1 and (
            options[0].hint is annotation
            or (
                typing.get_origin(annotation) is typing.Union
                and any(arg is options[0].hint for arg in typing.get_args(annotation))
            )
        )
        self._option = options[0] if is_bare else None
        self.is_json = model is None and self._option is not None and _is_json(self._option)
        """Whether JSON data is decoded as it is."""

    def encode(self, value: Any) -> bytes:
        """Return the JSON that a value has in this place."""
        if self._model:
            return _plain.native_to_json(self._dump(value))
        return _plain.to_json(value)

    def decode(self, text: bytes) -> Any:
        """Return the value that some JSON has in this place."""
        if self._model:
            return validate(self._adapter.validate_json, b"[%s]" % text)[0]
        return self.hint.convert(json.loads(text))

    def _dump(self, value: Any) -> Any:
        return self._adapter.dump_python([value], mode="json")[0]

    @functools.cached_property
    def _adapter(self) -> Any:
        """An adapter for a list of such values, because one for a model takes no configuration."""
        hint: Any = list
        return importlib.import_module("pydantic").TypeAdapter(
            hint[self._annotation], config=self._model.model_config
        )

    @functools.cached_property
    def is_pure(self) -> bool:
        """Whether the models around this place add no code of the program to :meth:`decode`."""
        return not (self._model and _has_node(self._adapter.core_schema, _is_hook, set()))

    def may_split(self) -> bool:
        """Report whether the type is a container or a model that pydantic can convert by itself."""
        cls = self._option and self._option.cls
        if cls not in (list, dict) and not _is_simple_model(cls):
            return False
        try:
            return bool(self._adapter.pydantic_complete)
        except Exception:  # it needs the model's namespace, or pydantic is older than 2.10
            return False

    def _splits(self, value: Any) -> bool:
        """Report whether the parts of a value in this place are independent."""
        option, cls = self._option, type(value)
        if option is None or not (option.cls is cls or option.hint is Any):
            return False
        if cls is dict:
            return option.args[:1] in ((), (str,)) and set(map(type, value)) <= {str}
        return cls is list or bool(self._parts)

    @functools.cached_property
    def _values(self) -> Shape:
        """The shape of the values of a dict."""
        args = self._option.args if self._option else ()
        return Shape(args[1] if len(args) > 1 else Any, self._model)

    @functools.cached_property
    def _parts(self) -> dict[str, tuple[str, Shape]]:
        """The name and the shape of each field that may be split, by its key in the JSON."""
        option = self._option
        if option and _is_simple_model(option.cls):
            return _model_parts(option.cls)
        if option and self._model is None and _is_simple_dataclass(option.cls):
            hints = option.field_hints()
            return {
                field.name: (field.name, Shape(hints[field.name]))
                for field in dataclasses.fields(option.cls)
                if field.init and "ForwardRef" not in repr(hints[field.name])
            }
        return {}

    def fields(self, value: Any) -> Fields | None:
        """Return the members of a dict or an instance by their keys, or None for other values.

        A member without a shape needs no more of this place's type to be encoded.
        """
        if type(value) is dict:
            return {key: self._values._member(item) for key, item in value.items()}
        if _plain.is_record(type(value)):
            members = {f.name: getattr(value, f.name) for f in dataclasses.fields(value)}
            return {
                name: self._parts[name][1]._member(item) if name in self._parts else (item, None)
                for name, item in members.items()
            }
        if not self._parts:
            return None
        parts = {key: part for key, part in self._parts.items() if part[0] in vars(value)}
        rest = value.model_dump(mode="json", exclude={name for name, _ in parts.values()})
        return {
            key: parts[key][1]._member(getattr(value, parts[key][0]))
            if key in parts
            else (rest[key], None)
            for key in (*_keys_of(type(value)).values(), *rest)
            if key in parts or key in rest
        }

    def _member(self, value: Any) -> tuple[Any, Shape | None]:
        if self._splits(value):
            return value, self
        return self._dump(value) if self._model else value, None

    def get(self, value: Any, path: tuple[str, ...]) -> Any:
        """Return the part of a value at a path of keys."""
        if not path:
            return value
        if type(value) is dict:
            return self._values.get(value[path[0]], path[1:])
        name, shape = self._parts[path[0]]
        return shape.get(getattr(value, name), path[1:])

    def put(self, value: Any, path: tuple[str, ...], part: Any) -> Any:
        """Replace the part of a value at a path of keys, and return the value."""
        if not path:
            return part
        if type(value) is dict:
            value[path[0]] = self._values.put(value[path[0]], path[1:], part)
        else:
            name, shape = self._parts[path[0]]
            object.__setattr__(value, name, shape.put(getattr(value, name), path[1:], part))
        return value


@per_class
def shape_of(cls: Any) -> Shape:
    """Return the shape of the states of a class."""
    return Shape(cls)


@per_class
def is_pure(cls: Any) -> bool:
    """Report whether the JSON alone determines a decoded instance of a dataclass or a model."""
    if _is_simple_model(cls):
        return not _has_node(cls.__pydantic_core_schema__, _is_hook, set())
    return _is_simple_dataclass(cls)


def _is_json(option: Option) -> bool:
    """Report whether a type consists of dicts with string keys, lists, scalars and Any."""
    return option.cls in (object, dict, list, str, int, float, bool, type(None)) and all(
        isinstance(typing.get_origin(arg) or arg, type) and _is_json(Option(arg, is_wrapped=True))
        for arg in option.args
    )


def _is_simple_dataclass(cls: Any) -> bool:
    """Report whether the constructor of a class only assigns its fields."""
    if not (isinstance(cls, type) and _plain.is_record(cls)) or hasattr(cls, "__pydantic_fields__"):
        return False
    setter = next(base for base in cls.__mro__ if "__setattr__" in vars(base))
    is_frozen = getattr(getattr(setter, "__dataclass_params__", None), "frozen", False)
    return (
        not has_own_constructor(cls)
        and (setter is object or is_frozen)
        and not any(
            hasattr(getattr(cls, field.name, None), "__set__") and "__slots__" not in vars(cls)
            for field in dataclasses.fields(cls)
        )
    )


def _is_simple_model(cls: Any) -> bool:
    """Report whether a model validates and serializes each field without the others."""
    if not getattr(cls, "__pydantic_complete__", False) or dataclasses.is_dataclass(cls):
        return False
    own = cls.__mro__[: cls.__mro__.index(importlib.import_module("pydantic").BaseModel)]
    decorators, keys = cls.__pydantic_decorators__, _keys_of(cls)
    return not (
        any(name in vars(base) for base in own for name in _MODEL_HOOKS)
        or decorators.model_validators
        or decorators.root_validators
        or decorators.validators
        or decorators.model_serializers
        or cls.model_config.get("json_encoders")
        or _has_node(cls.__pydantic_core_schema__, _reads_other_fields, set())
        or any(
            field.validation_alias not in (None, keys[name])
            and (
                not isinstance(field.validation_alias, str)
                or field.validation_alias in keys.values()
            )
            for name, field in cls.model_fields.items()
        )
    )


def _has_node(schema: Any, matches: Callable[[dict[str, Any]], bool], seen: set[int]) -> bool:
    """Report whether a pydantic schema contains a node that matches."""
    if not isinstance(schema, (dict, list, tuple)) or id(schema) in seen:
        return False
    seen.add(id(schema))
    if isinstance(schema, dict):
        return matches(schema) or any(_has_node(item, matches, seen) for item in schema.values())
    return any(_has_node(item, matches, seen) for item in schema)


def _reads_other_fields(node: dict[str, Any]) -> bool:
    """Report whether a node is a validator with the argument ``info``."""
    return node.get("type") == "with-info"


def _is_hook(node: dict[str, Any]) -> bool:
    """Report whether a node calls a function of the program, or omits a field."""
    kind = node.get("type")
    is_function = isinstance(kind, str) and kind.startswith("function-")
    return is_function or any(node.get(key) for key in _SCHEMA_HOOKS)


@per_class
def _keys_of(cls: Any) -> dict[str, str]:
    """Return the key under which a model writes each field."""
    by_alias = cls.model_config.get("serialize_by_alias")
    return {
        name: (by_alias and field.serialization_alias) or name
        for name, field in cls.model_fields.items()
    }


def _model_parts(cls: Any) -> dict[str, tuple[str, Shape]]:
    decorators = cls.__pydantic_decorators__
    hooks = (*decorators.field_validators.values(), *decorators.field_serializers.values())
    hooked = {name for hook in hooks for name in hook.info.fields}
    parts = {}
    for name, field in cls.model_fields.items():
        key, shape = _keys_of(cls)[name], Shape(field.annotation, cls)
        is_special = field.metadata or field.exclude or getattr(field, "exclude_if", None)
        is_read = key in (name, field.validation_alias)
        if is_read and not (is_special or hooked & {name, "*"}) and shape.may_split():
            parts[key] = name, shape
    return parts
