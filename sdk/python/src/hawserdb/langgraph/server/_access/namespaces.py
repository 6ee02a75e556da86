# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the place of a namespace in the store, for clients and for graphs.

The place is the namespace that the store's handler returns, with one exception. If the handler adds
a prefix, a place has a *short name* without that prefix, and a *full name* with it, which clients
see in results. A full name does not get the prefix again if the handler maps the short name to that
same place. Equal labels alone prove nothing, because user 1 can belong to company 1.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import NamedTuple

from langgraph.store.base import BaseStore
from starlette.exceptions import HTTPException

from .._common.wire import Json, exact
from ..compat import copy_containers
from .former import FormerPlace, Namespace, for_search, has_items

# Calls the handler of an action, which may change the request. It raises HTTPException to deny it.
Ask = Callable[[str, Json], Awaitable[None]]

WRITES, LISTING = ("put", "delete"), "list_namespaces"
# The fields with which the handler is asked about another action than that of the request.
FIELDS: dict[str, Json] = {
    "get": {"key": "key"},
    "put": {"key": "key", "value": {}, "index": None},
    "search": {"filter": None, "query": None, "limit": 10, "offset": 0},
}
OTHER_LABEL = "hawser-other"  # a label for which no handler has a rule


def ends_with(namespace: Namespace, end: Namespace) -> bool:
    """Report whether the last labels of a namespace equal ``end``."""
    return len(namespace) >= len(end) and namespace[len(namespace) - len(end) :] == end


class StoreRequest(NamedTuple):
    """An operation, as the store's handler sees it."""

    action: str
    namespace: Namespace
    fields: Json

    def at(self, namespace: Namespace) -> StoreRequest:
        """Return the same request for another namespace."""
        return self._replace(namespace=namespace)

    def as_action(self, action: str) -> StoreRequest:
        """Return a request for another action on the same namespace and key."""
        fields = {name: self.fields.get(name, value) for name, value in FIELDS[action].items()}
        return StoreRequest(action, self.namespace, fields)

    def without(self, prefix: Namespace) -> StoreRequest | None:
        """Return the request without a prefix, or None if its namespace has another beginning."""
        has_prefix = self.namespace[: len(prefix)] == prefix
        return self.at(self.namespace[len(prefix) :]) if has_prefix else None


class Location(NamedTuple):
    """The namespace and the other fields with which the store executes a request."""

    namespace: Namespace
    fields: Json
    former: FormerPlace | None = None


class Locator:
    """Authorizes the requests of one batch."""

    def __init__(self, store: BaseStore, ask: Ask) -> None:
        self._store = store
        self._ask = ask
        self._has_items: dict[Namespace, bool] = {}

    async def locate(self, request: StoreRequest) -> Location:
        """Return the location of a request. Raise HTTPException if the handler denies it."""
        found = await self._handled(request)
        prefix = found.namespace[: len(found.namespace) - len(request.namespace)]
        if not prefix or not ends_with(found.namespace, request.namespace):
            return found
        short = request.without(prefix)
        if short:
            same = await self._if_allowed(short)
            if not same or same.namespace != request.namespace:
                await self._check_doubled_write(request, prefix)
                return found
            await self._check_doubled_write(short, prefix)
            found = same
        if not await self._is_used(prefix + found.namespace):
            return found
        if not short and not await self._reaches_former_place(request, prefix):
            return found
        if request.action == "search":
            return found._replace(former=await for_search(self._store, prefix, found.namespace))
        return found._replace(former=FormerPlace(prefix))

    async def _handled(self, request: StoreRequest) -> Location:
        """Return a request as the handler has left it."""
        value = {**copy_containers(request.fields), "namespace": request.namespace}
        await self._ask(request.action, value)
        returned = exact({"namespace": value["namespace"] or ()}, "the store's request")
        namespace = tuple(returned["namespace"])
        added = namespace[: max(len(namespace) - len(request.namespace), 0)]
        if request.action == LISTING and "*" in added:
            raise HTTPException(
                403,
                "the prefix that the store's handler has added contains *, "
                "which would match other users",
            )
        return Location(namespace, value)

    async def _if_allowed(self, request: StoreRequest) -> Location | None:
        """Ask the handler about a request that the user has not sent. Return None for a denial.

        An outage is no denial, because it would move the user's request to another place.
        """
        try:
            return await self._handled(request)
        except HTTPException as error:
            if error.status_code >= HTTPStatus.TOO_MANY_REQUESTS:
                raise
            return None
        except LookupError, PermissionError, TypeError, ValueError:  # as from namespace[0]
            return None

    async def _adds(self, prefix: Namespace, request: StoreRequest) -> bool:
        """Report whether the handler allows a request, and adds a prefix to its namespace."""
        found = await self._if_allowed(request)
        return found is not None and found.namespace == prefix + request.namespace

    async def _is_used(self, namespace: Namespace) -> bool:
        if namespace not in self._has_items:
            self._has_items[namespace] = await has_items(self._store, namespace)
        return self._has_items[namespace]

    async def _reaches_former_place(self, short: StoreRequest, prefix: Namespace) -> bool:
        """Report whether a request with a short name also covers the doubled prefix.

        Unless the user may write under both names, the items there can have another author.
        """
        full = short.at(prefix + short.namespace)
        if short.action == LISTING or not await self._adds(prefix, full):
            return False
        if short.action in WRITES:
            return True
        return all([await self._adds(prefix, each.as_action("put")) for each in (short, full)])

    async def _check_doubled_write(self, full: StoreRequest, prefix: Namespace) -> None:
        """Raise 403 for a write that avoids the denial of its short name by repeating the prefix.

        A read would return such an item as one of the short name.
        """
        short = full.without(prefix)
        if not short or full.action not in WRITES or await self._if_allowed(short):
            return
        if not await self._if_allowed(full.at((OTHER_LABEL,) * len(prefix) + short.namespace)):
            return  # the handler requires these labels, so they repeat nothing
        search = short.as_action("search")
        for read in (short.as_action("get"), search, search.at(())):
            if await self._adds(prefix, read):
                raise HTTPException(
                    403,
                    "the namespace begins with the prefix that the store's handler adds, "
                    "and the handler denies this write without that prefix",
                )
