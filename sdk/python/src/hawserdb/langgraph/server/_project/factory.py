# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls a function that returns a graph, with the arguments that its signature asks for."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import re
import types
import typing
from collections.abc import Iterator, Mapping
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.graph import StateGraph
from langgraph.pregel import Pregel
from langgraph_sdk.runtime import ServerRuntime
from pydantic import BaseModel
from pydantic.dataclasses import is_pydantic_dataclass

from ...._base.signatures import signature_of
from ....errors import Invalid
from .._common.wire import Json, pick

CONFIG_NAME = re.compile(
    "_*((run|runnable|graph)_?)?(cfg|conf|config|configuration)_*", re.IGNORECASE
)
# Projects often import these types only for type checkers.
KNOWN_TYPES = {"ServerRuntime": ServerRuntime, "RunnableConfig": RunnableConfig}


class Factory:
    """A graph factory.

    The constructor raises Invalid if the server has no argument for a required parameter.
    """

    def __init__(self, function: Any) -> None:
        self.function = function
        self.context_schema: Any = None
        """The type ``T`` of a parameter with the annotation ``ServerRuntime[T]``."""
        self.ignored: str | None = None
        """The name of the only parameter, if that parameter keeps its default.

        Other servers pass the config to it.
        """
        self._kinds: dict[str, str] = {}
        self._parameters = signature_of(function).parameters.values()
        named = [
            each
            for each in self._parameters
            if each.kind not in (each.VAR_KEYWORD, each.VAR_POSITIONAL)
        ]
        annotations = {each.name: _resolved(function, each.annotation) for each in named}
        for name, annotation in annotations.items():
            self._classify(name, annotation)
        others = [each for each in named if each.name not in self._kinds]
        for parameter in others:
            is_required = parameter.default is parameter.empty
            is_meant = is_required or (len(others) == 1 and _is_optional_config(parameter))
            if is_meant and not self.takes_config and _accepts_dict(annotations[parameter.name]):
                self._kinds[parameter.name] = "config"
            elif is_required:
                raise Invalid(
                    f"the server has no argument for the factory's parameter {parameter.name!r}; "
                    "annotate the parameter with RunnableConfig or ServerRuntime, "
                    "or give it a default"
                )
            elif len(named) == 1:
                self.ignored = parameter.name

    def _classify(self, name: str, annotation: Any) -> None:
        """Record the kind of a parameter whose annotation or name is unambiguous."""
        is_runtime = "ServerRuntime" in str(annotation)
        is_config = "RunnableConfig" in str(annotation)
        if is_runtime or (name == "runtime" and not is_config):
            self._kinds[name] = "runtime"
            generic = (
                each for each in _members(annotation) if typing.get_origin(each) is ServerRuntime
            )
            self.context_schema = next((typing.get_args(each)[0] for each in generic), None)
        elif is_config or name == "config":
            self._kinds[name] = "config"

    @property
    def takes_config(self) -> bool:
        """Whether the graph can depend on a config."""
        return "config" in self._kinds.values()

    @property
    def takes_arguments(self) -> bool:
        """Whether the graph can depend on a config or a runtime, which differ outside of runs."""
        return bool(self._kinds)

    async def call(self, stack: contextlib.AsyncExitStack, config: Json, runtime: object) -> Any:
        """Return the factory's graph. If the factory is a context manager, ``stack`` closes it."""
        arguments = {
            name: config if kind == "config" else runtime for name, kind in self._kinds.items()
        }
        positional = [
            arguments.pop(each.name, each.default)
            for each in self._parameters
            if each.kind is each.POSITIONAL_ONLY
        ]
        graph = self.function(*positional, **arguments)
        if inspect.isawaitable(graph):
            graph = await graph
        if isinstance(graph, contextlib.AbstractAsyncContextManager):
            graph = await stack.enter_async_context(graph)
        elif isinstance(graph, contextlib.AbstractContextManager):
            graph = stack.enter_context(graph)
        if isinstance(graph, StateGraph):
            graph = graph.compile()
        if not isinstance(graph, Pregel):
            raise TypeError(
                f"the graph factory has returned a value of the class {type(graph).__name__}; "
                "return a graph"
            )
        return graph


def _resolved(function: Any, annotation: Any) -> Any:
    """Evaluate an annotation that is or contains a string.

    Return it unchanged if one of its names is undefined.
    """
    while isinstance(function, functools.partial):
        function = function.func
    function = inspect.unwrap(function)
    module = inspect.getmodule(function)
    names = {**KNOWN_TYPES, **getattr(function, "__globals__", vars(module) if module else {})}
    try:
        holder = types.SimpleNamespace(__annotations__={"it": annotation})
        return typing.get_type_hints(holder, names)["it"]
    except Exception:  # an annotation can be any expression
        return annotation


def _members(annotation: Any) -> Iterator[Any]:
    """Yield the members of a union, or else the annotation."""
    is_union = typing.get_origin(annotation) in (typing.Union, types.UnionType)
    yield from typing.get_args(annotation) if is_union else [annotation]


def _is_optional_config(parameter: inspect.Parameter) -> bool:
    """Report whether an optional parameter is the config.

    Parameters such as ``confirm`` and ``llm_config`` keep their defaults.
    """
    has_fitting_default = parameter.default is None or isinstance(parameter.default, Mapping)
    return has_fitting_default and CONFIG_NAME.fullmatch(parameter.name) is not None


def _accepts_dict(annotation: Any) -> bool:
    """Report whether an annotation is missing, is unresolved, or allows a dict."""
    kinds = (typing.get_origin(each) or each for each in _members(annotation))
    return any(
        not isinstance(kind, type)
        or kind in (inspect.Parameter.empty, Any, object)
        or issubclass(kind, Mapping)
        for kind in kinds
    )


def typed_context(schema: Any, context: Json, configurable: Json) -> object:
    """Return a run's context as an instance of a schema.

    Without a context, use ``configurable``, or None if it does not fit.
    """
    is_model = isinstance(schema, type) and issubclass(schema, BaseModel)
    is_dataclass = isinstance(schema, type) and dataclasses.is_dataclass(schema)
    if not is_model and not is_dataclass:
        return context or (configurable if schema or configurable else None)
    # A dataclass ignores further keys as a model does, because a factory and its graph can have
    # different schemas.
    if context:
        return schema(**(context if is_model else _accepted(schema, context)))
    try:
        if is_model:
            return schema(**pick(configurable, schema.model_fields))
        names = [
            *signature_of(schema).parameters,
            *(field.name for field in dataclasses.fields(schema)),
        ]
        return schema(**_accepted(schema, pick(configurable, names)))
    except TypeError, ValueError:
        return None


def _accepted(dataclass: type, context: Json) -> Json:
    """Return the entries of a context that a dataclass's constructor accepts.

    Pydantic accepts more than its signature lists.
    """
    parameters = signature_of(dataclass).parameters
    takes_any_key = is_pydantic_dataclass(dataclass) or any(
        each.kind is each.VAR_KEYWORD for each in parameters.values()
    )
    return context if takes_any_key else pick(context, parameters)
