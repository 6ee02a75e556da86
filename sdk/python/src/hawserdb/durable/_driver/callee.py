# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The part of a workflow that a parent run needs to start it as a child."""

from __future__ import annotations

import abc
from collections.abc import Mapping, Sequence
from typing import Any, Generic, ParamSpec, TypeVar

from ..._base.tracing import TraceContext
from ..._engine.state import Parent
from ..._store.agent import Agent

P = ParamSpec("P")
R = TypeVar("R")


class Callee(Generic[P, R]):
    """A function decorated with ``@durable.workflow``, with parameters ``P`` and result ``R``."""

    name: str
    full_name: str

    @abc.abstractmethod
    def _check_call(self, caller: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None: ...

    @abc.abstractmethod
    def _normalize(
        self, args: Sequence[Any], kwargs: dict[str, Any]
    ) -> tuple[tuple[Any, ...], dict[str, Any]]: ...

    @abc.abstractmethod
    def _create(
        self,
        agent: Agent,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        trace: TraceContext | None,
        parent: Parent | None,
        inherited: Sequence[str],
    ) -> Any: ...
