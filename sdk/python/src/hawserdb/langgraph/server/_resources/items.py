# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the store.

An authorization handler restricts them by checking or replacing the namespace.
"""

from __future__ import annotations

import contextlib
import copy
from collections.abc import AsyncIterator

from langgraph.store.base import BaseStore
from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._access.auth import ANY
from .._access.namespaces import Namespace, WithFormerPlace, repeated_prefix
from .._access.user_store import NO_FILTER, check_listing, namespace_in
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


async def _ask(call: ApiCall, namespace: Namespace, defaults: Json) -> Json:
    """Return the options of a request for a namespace, as the handler has left them."""
    value = {**defaults, **copy.deepcopy(call.options), "namespace": namespace}
    if await call.authorize(value) != ANY:
        raise HTTPException(403, NO_FILTER)
    if call.permission == "store.list_namespaces":
        check_listing(namespace, namespace_in(value))
    return value


@contextlib.asynccontextmanager
async def _authorized(
    call: ApiCall, namespace: list[str], **defaults: object
) -> AsyncIterator[tuple[BaseStore, Namespace, Json]]:
    """Yield the store, and the namespace and the options as the handler has left them."""
    store: BaseStore = call.backend.store
    given = tuple(namespace)
    value = await _ask(call, given, defaults)
    if prefix := repeated_prefix(namespace_in(value), given):
        # The handler's rules for the short name of this place must also apply to its full name.
        short = await _ask(call, given[len(prefix) :], defaults)
        if namespace_in(short) == given:
            store, value = WithFormerPlace(store, prefix), short
    try:
        yield store, namespace_in(value), value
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
