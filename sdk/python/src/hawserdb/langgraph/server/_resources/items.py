# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the store.

An authorization handler restricts them by checking or replacing the namespace.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._access.auth import ANY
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


@contextlib.asynccontextmanager
async def _authorized(
    call: ApiCall, namespace: list[str], **defaults: object
) -> AsyncIterator[tuple[tuple[str, ...], Json]]:
    """Yield the namespace and the options as the handler has left them."""
    value = {**defaults, **call.options, "namespace": tuple(namespace)}
    if await call.authorize(value) != ANY:
        raise HTTPException(403, NO_FILTER)
    try:
        yield namespace_in(value), value
    except ValueError as error:
        raise HTTPException(422, str(error)) from None


async def put(call: ApiCall) -> None:
    """Store an item."""
    async with _authorized(call, call.options["namespace"], index=None) as (namespace, value):
        if value["index"] and not call.backend.store.index_config:
            raise HTTPException(422, "index needs store.index in langgraph.json")
        index = None if value["index"] is True else value["index"]
        await call.backend.store.aput(
            namespace, index=index, **pick(value, ("key", "value", "ttl"))
        )


async def get(call: ApiCall) -> Response:
    """Return an item, or null."""
    async with _authorized(call, call.options["namespace"].split(".")) as (namespace, value):
        item = await call.backend.store.aget(namespace, **pick(value, ("key", "refresh_ttl")))
    return json_response(item and item.dict())


async def delete(call: ApiCall) -> None:
    """Delete an item."""
    async with _authorized(call, call.options["namespace"]) as (namespace, value):
        await call.backend.store.adelete(namespace, value["key"])


async def search(call: ApiCall) -> Json:
    """Return a page of items."""
    defaults = {"filter": None, "query": None, "limit": 10, "offset": 0}
    prefix = call.options.get("namespace_prefix", [])
    async with _authorized(call, prefix, **defaults) as (namespace, value):
        if value["query"] and not call.backend.store.index_config:
            raise HTTPException(422, "query needs store.index in langgraph.json")
        options = pick(value, (*defaults, "refresh_ttl"))
        items = await call.backend.store.asearch(namespace, **options)
    return {"items": [item.dict() for item in items]}


async def namespaces(call: ApiCall) -> Json:
    """Return a page of namespaces."""
    defaults = {"max_depth": None, "limit": 100, "offset": 0}
    given = call.options.get("prefix", [])
    async with _authorized(call, given, suffix=None, **defaults) as (prefix, value):
        check_listing(given, prefix)
        suffix = tuple(value["suffix"] or ())
        options = pick(value, defaults)
        found = await call.backend.store.alist_namespaces(prefix=prefix, suffix=suffix, **options)
    return {"namespaces": found}
