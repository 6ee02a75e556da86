# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The store that a graph receives.

It passes each operation to the store's handler, as the user of the run.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import copy
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, NamedTuple, NoReturn, TypeVar

from langgraph.store.base import (
    BaseStore,
    GetOp,
    Item,
    ListNamespacesOp,
    MatchCondition,
    Op,
    PutOp,
    Result,
    SearchOp,
)
from langgraph_sdk import Auth
from starlette.exceptions import HTTPException

from .._common.wire import Json, pick
from ..compat import handler_of, is_general
from .auth import ANY, AuthFilter, Caller
from .former import BothPlaces, FormerPlace, Namespace
from .namespaces import Location, Locator, StoreRequest, ends_with

T = TypeVar("T")
NO_FILTER = (
    "items have no metadata for a filter; add an @auth.on.store handler that checks the namespace"
)
BLOCKED = 1.0  # seconds after which the server's event loop counts as blocked


class _Scoped(NamedTuple):
    """An authorized operation. The graph has named ``given``, and the handler ``actual``."""

    op: Op
    given: Namespace
    actual: Namespace
    former: FormerPlace | None

    def as_given(self, result: Any) -> Any:
        """Return a result with the namespaces that the graph uses."""
        if isinstance(result, list):
            return [self.as_given(each) for each in result]
        if isinstance(result, Item):
            item = copy.copy(result)
            item.namespace = self.as_given(self._present(result.namespace))
            return item
        if result is None or self.given == self.actual:
            return result
        if ends_with(self.actual, self.given):  # ``given`` may contain wildcards
            return result[len(self.actual) - len(self.given) :]
        return (*self.given, *result[len(self.actual) :])

    def _present(self, namespace: Namespace) -> Namespace:
        """Return the present namespace of an item that can be in the former place."""
        if self.former and namespace[: len(self.actual)] != self.actual:
            return namespace[len(self.former.prefix) :]
        return namespace


class UserStore(BaseStore):
    """A view of the server's store for one caller. Create it on the server's event loop."""

    supports_ttl = True

    def __init__(self, store: BaseStore, caller: Caller) -> None:
        self._store, self._caller, self._loop = store, caller, asyncio.get_running_loop()
        self.ttl_config = store.ttl_config

    def __getattr__(self, name: str) -> Any:
        """Provide the settings of the store, such as ``index_config``."""
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._store, name)

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Authorize and execute operations."""
        given = list(ops)
        scoped = run_async(self._loop, lambda: self._authorize_all(given))
        both = BothPlaces((each.op, each.former) for each in scoped)
        results = both.results(self._store.batch(both.ops))
        return [each.as_given(result) for each, result in zip(scoped, results, strict=True)]

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Async version of :meth:`batch`."""
        scoped = await self._authorize_all(ops)
        both = BothPlaces((each.op, each.former) for each in scoped)
        results = both.results(await self._store.abatch(both.ops))
        return [each.as_given(result) for each, result in zip(scoped, results, strict=True)]

    async def _authorize_all(self, ops: Iterable[Op]) -> list[_Scoped]:
        locator = Locator(self._store, self._ask)
        return [await self._authorize(locator, op) for op in ops]

    async def _authorize(self, locator: Locator, op: Op) -> _Scoped:
        if isinstance(op, ListNamespacesOp):
            return await self._authorize_listing(locator, op)
        if isinstance(op, SearchOp):
            given = tuple(op.namespace_prefix)
            fields = pick(op._asdict(), ("filter", "query", "limit", "offset"))
            actual, fields, former = await self._locate(
                locator, StoreRequest("search", given, fields)
            )
            return _Scoped(op._replace(namespace_prefix=actual, **fields), given, actual, former)
        if isinstance(op, PutOp) and op.value is not None:
            action = "put"
            fields = {"key": op.key, "value": copy.copy(op.value), "index": op.index}
        else:
            action = "get" if isinstance(op, GetOp) else "delete"
            fields = {"key": op.key}
        given = tuple(op.namespace)
        actual, fields, former = await self._locate(locator, StoreRequest(action, given, fields))
        return _Scoped(op._replace(namespace=actual, **fields), given, actual, former)

    async def _authorize_listing(self, locator: Locator, op: ListNamespacesOp) -> _Scoped:
        paths = {
            condition.match_type: tuple(condition.path) for condition in op.match_conditions or ()
        }
        if len(paths) < len(op.match_conditions or ()):
            raise ValueError(
                "with auth, a listing of namespaces may have only one prefix and one suffix"
            )
        given = paths.get("prefix", ())
        options = {
            "suffix": paths.get("suffix"),
            **pick(op._asdict(), ("max_depth", "limit", "offset")),
        }
        actual, fields, former = await self._locate(
            locator, StoreRequest("list_namespaces", given, options)
        )
        if fields["max_depth"] is not None:
            fields["max_depth"] += len(actual) - len(given)
        conditions = (
            MatchCondition("prefix", actual),
            MatchCondition("suffix", tuple(fields.pop("suffix") or ())),
        )
        effective = tuple(each for each in conditions if each.path)
        return _Scoped(op._replace(match_conditions=effective, **fields), given, actual, former)

    async def _locate(self, locator: Locator, request: StoreRequest) -> Location:
        """Return the location of a request. Raise PermissionError for a denial."""
        auth, action = self._caller.auth, request.action
        handler = auth and handler_of(auth, "store", action)
        try:
            found = await locator.locate(request)
        except HTTPException as error:
            # A handler that denies everything by default is meant for clients, not for graphs.
            if self._has_general_handler(action) and await _denies_everything(handler):
                return Location(request.namespace, request.fields)
            raise PermissionError(f"the graph may not use store.{action}: {error.detail}") from None
        return found._replace(fields=pick(found.fields, request.fields))

    def _has_general_handler(self, action: str) -> bool:
        auth = self._caller.auth
        return bool(auth and is_general(auth, "store", action))

    async def _ask(self, action: str, value: Json) -> None:
        if self._has_general_handler(action):
            value["metadata"] = {}  # a handler for all resources expects metadata
            await self._caller.with_stand_ins.ask(f"store.{action}", value)
        elif AuthFilter.of(await self._caller.ask(f"store.{action}", value)) != ANY:
            raise HTTPException(403, NO_FILTER)


class _WasRead(BaseException):
    """A handler has read an argument.

    This is no Exception, so that the handler does not catch it.
    """


class _Unreadable:
    def _refuse(self, *_: object) -> NoReturn:
        raise _WasRead

    __getattribute__ = __getitem__ = __setitem__ = __iter__ = __bool__ = _refuse


async def _denies_everything(handler: Any) -> bool:
    """Report whether a handler denies without reading its arguments."""
    try:
        return await handler(ctx=_Unreadable(), value=_Unreadable()) is False
    except Auth.exceptions.HTTPException, HTTPException, AssertionError:
        return True
    except _WasRead, Exception:
        return False


def run_async(loop: asyncio.AbstractEventLoop, function: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine function for sync code, if possible on ``loop``.

    A handler's connections belong to that loop. An async node that calls sync code blocks the loop,
    and the function then runs on a new loop.
    """
    started = concurrent.futures.Future[None]()

    async def run() -> Any:
        if not started.set_running_or_notify_cancel():
            return None
        started.set_result(None)
        return await function()

    if not _is_running_here(loop):
        result: concurrent.futures.Future[T] = asyncio.run_coroutine_threadsafe(run(), loop)
        concurrent.futures.wait([started], BLOCKED)
        if not started.cancel():
            return result.result()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(asyncio.run, function()).result()


def _is_running_here(loop: asyncio.AbstractEventLoop) -> bool:
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
