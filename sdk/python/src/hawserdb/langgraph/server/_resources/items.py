# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the store.

An authorization handler restricts them by checking or replacing the namespace.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

from langgraph.store.base import BaseStore
from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._access.auth import ANY
from .._access.former import Namespace, WithFormerPlace
from .._access.namespaces import Locator, StoreRequest
from .._access.user_store import NO_FILTER
from .._common.response import json_response
from .._common.wire import PAGE, Fields, Json, pick
from .backend import ApiCall

DELETE: Fields = {"namespace": [str], "key": str}
PUT: Fields = {**DELETE, "value": dict, "index": (bool, [str]), "ttl": (int, float)}
GET: Fields = {"namespace": str, "key": str, "refresh_ttl": bool}
SEARCH: Fields = {
    **PAGE,
    "namespace_prefix": [str],
    "filter": dict,
    "query": str,
    "refresh_ttl": bool,
}
NAMESPACES: Fields = {**PAGE, "prefix": [str], "suffix": [str], "max_depth": range(1, 1000)}


@contextlib.asynccontextmanager
async def _authorized(
    call: ApiCall, namespace: list[str], **defaults: object
) -> AsyncIterator[tuple[BaseStore, Namespace, Json]]:
    """Yield the store, and the namespace and the options as the handler has left them."""

    async def ask(action: str, value: Json) -> None:
        if await call.caller.authorize(f"store.{action}", value) != ANY:
            raise HTTPException(403, NO_FILTER)

    store: BaseStore = call.backend.store
    action = call.permission.removeprefix("store.")
    request = StoreRequest(action, tuple(namespace), {**defaults, **call.options})
    found = await Locator(store, ask).locate(request)
    if found.former:
        store = WithFormerPlace(store, found.former)
    try:
        yield store, found.namespace, found.fields
    except ValueError as error:
        raise HTTPException(422, str(error)) from None


async def put(call: ApiCall) -> None:
    """Store an item."""
    given = call.options["namespace"]
    async with _authorized(call, given, index=None) as (store, namespace, value):
        if value["index"] and not call.backend.store.index_config:
            raise HTTPException(422, "index needs store.index in langgraph.json")
        index = None if value["index"] is True else value["index"]
        await store.aput(namespace, index=index, **pick(value, ("key", "value", "ttl")))


async def get(call: ApiCall) -> Response:
    """Return an item, or null."""
    given = call.options["namespace"].split(".")
    async with _authorized(call, given) as (store, namespace, value):
        item = await store.aget(namespace, **pick(value, ("key", "refresh_ttl")))
    return json_response(item and item.dict())


async def delete(call: ApiCall) -> None:
    """Delete an item."""
    async with _authorized(call, call.options["namespace"]) as (store, namespace, value):
        await store.adelete(namespace, value["key"])


async def search(call: ApiCall) -> Json:
    """Return a page of items."""
    defaults = {"filter": None, "query": None, "limit": 10, "offset": 0}
    prefix = call.options.get("namespace_prefix", [])
    async with _authorized(call, prefix, **defaults) as (store, namespace, value):
        if value["query"] and not call.backend.store.index_config:
            raise HTTPException(422, "query needs store.index in langgraph.json")
        options = pick(value, (*defaults, "refresh_ttl"))
        items = await store.asearch(namespace, **options)
    return {"items": [item.dict() for item in items]}


async def namespaces(call: ApiCall) -> Json:
    """Return a page of namespaces."""
    defaults = {"max_depth": None, "limit": 100, "offset": 0}
    given = call.options.get("prefix", [])
    async with _authorized(call, given, suffix=None, **defaults) as (store, prefix, value):
        suffix = tuple(value["suffix"] or ())
        options = pick(value, defaults)
        found = await store.alist_namespaces(prefix=prefix, suffix=suffix, **options)
    return {"namespaces": found}
