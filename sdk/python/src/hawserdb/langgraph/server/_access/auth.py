# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the project's ``Auth`` handlers, and applies their filters."""

from __future__ import annotations

import asyncio
import functools
import inspect
import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from langgraph_sdk import Auth
from starlette.exceptions import HTTPException
from starlette.requests import Request

from ...._base.signatures import signature_of
from ....errors import Invalid
from .._common.wire import Json, exact, is_equal, listed
from .._schema.assistant import StoredAssistant
from .._schema.attribution import Attribution
from .._schema.cron import StoredCron
from .._schema.run import StoredCaller
from .._schema.thread import StoredThread
from ..compat import authenticator_of, handler_of, resources_of
from .user import (
    ChangedField,
    User,
    authenticated_user,
    permissions_of,
    stored_copy,
    user_for_handlers,
    user_with_stand_ins,
)

ARGUMENTS = (
    "request",
    "scope",
    "body",
    "path",
    "method",
    "path_params",
    "query_params",
    "headers",
    "authorization",
)
IDS = ("thread_id", "run_id", "assistant_id", "cron_id")

Guarded = StoredThread | StoredCron | StoredAssistant
"""The records to whose metadata filters apply."""


@dataclass(frozen=True)
class AuthFilter:
    """The conditions that a handler puts on the metadata of records."""

    equal: Json = field(default_factory=dict)
    contained: Json = field(default_factory=dict)
    also: AuthFilter | None = None
    """The filter of a second handler."""

    @classmethod
    def of(cls, result: object) -> AuthFilter:
        """Parse the result of a handler. An unknown form denies the request."""
        found = cls()
        if result is None or result is True:
            return found
        if not isinstance(result, Mapping):
            raise HTTPException(
                500, "an authorization handler must return None, a bool or a filter"
            )
        for key, rule in exact(result, "the filter").items():
            conditions = rule if isinstance(rule, dict) and rule else {"$eq": rule}
            for operator, value in conditions.items():
                if key.startswith("$") or operator not in ("$eq", "$contains"):
                    raise HTTPException(
                        500, f"the authorization filter for {key!r} may use only $eq and $contains"
                    )
                if operator == "$eq":
                    found.equal[key] = value
                else:
                    found.contained[key] = value
        return found

    def allows(self, record: Guarded) -> bool:
        """Report whether a record meets all conditions."""
        if self.also and not self.also.allows(record):
            return False
        metadata = record["metadata"]
        for key, value in self.equal.items():
            if key not in metadata or not is_equal(metadata[key], value):
                return False
        return all(_has_items(metadata.get(key), value) for key, value in self.contained.items())

    def check_write(self, record: Guarded) -> None:
        """Raise 403 for a record outside the filter, which another user's searches could return."""
        if not self.allows(record):
            raise HTTPException(
                403, "the metadata does not match the filter of the authorization handler"
            )


ANY = AuthFilter()


def _has_items(items: object, wanted: object) -> bool:
    """Report whether ``items`` is a list that contains a value, or each item of a list."""
    if not isinstance(items, list):
        return False
    return all(any(is_equal(item, each) for each in items) for item in listed(wanted))


@dataclass(frozen=True)
class Caller:
    """The user of a request, a run or a cron.

    ``auth`` and ``user`` are None if no handlers apply.
    """

    auth: Auth | None
    user: User | None = field(repr=False)
    is_server: bool = False
    """Whether the caller is the project's own code in its lifespan."""
    record: Json | None = field(default=None, repr=False)
    """The stored copy from which ``user`` was restored."""
    headers: Json = field(default_factory=dict, repr=False)
    """The headers that graphs receive in ``configurable``."""
    attribution: Attribution = field(default_factory=Attribution, repr=False)
    """The attribution that the caller's new records inherit. It affects no rights."""

    @classmethod
    def of(cls, auth: Auth | None, record: StoredCaller, headers: Json | None = None) -> Caller:
        """Return the caller that has created a run or a cron."""
        headers = headers or {}
        if copy := record["user"]:
            return cls(auth, user_for_handlers(copy), record=copy, headers=headers)
        caller = SERVER if record.get("is_by_server") else cls(auth, None)
        return replace(caller, headers=headers)

    def with_record(self, record: Guarded) -> Caller:
        """Return this caller for the records that it makes from a thread or a cron."""
        added = Attribution.of_record(record, record["metadata"])
        return replace(self, attribution=self.attribution | added)

    def with_run(self, metadata: Json, tags: Iterable[str] = ()) -> Caller:
        """Return this caller for the records that it makes from a run."""
        return replace(self, attribution=self.attribution | Attribution.of(metadata, tags))

    @functools.cached_property
    def stored_user(self) -> Json | None:
        """The user as records contain it."""
        return self.record or (stored_copy(self.user) if self.user else None)

    @property
    def user_id(self) -> object:
        """The user's identity as records contain it, or None."""
        return self.stored_user and self.stored_user["identity"]

    @functools.cached_property
    def with_stand_ins(self) -> Caller:
        """This caller for a handler whose filter has no effect.

        The handler can read the text of a stored user's id objects.
        """
        return replace(self, user=user_with_stand_ins(self.record)) if self.record else self

    async def ask(self, permission: str, value: Json) -> object:
        """Call the handler for the permission "RESOURCE.ACTION", and return its result.

        The handler may change ``value``. Raise 403 if it denies the request.
        """
        names: Any = permission.split(".")
        handler = handler_of(self.auth, *names) if self.auth else None
        if not handler:
            return None
        if not self.user:
            raise HTTPException(
                403,
                "the cron or run has no user, because it was created before the project had auth; "
                "update its input to become its creator",
            )
        user: Any = self.user
        value.update({key: uuid.UUID(value[key]) for key in IDS if isinstance(value.get(key), str)})
        try:
            result = await handler(
                ctx=Auth.types.AuthContext(permissions_of(user), user, *names), value=value
            )
        except Auth.exceptions.HTTPException as error:
            raise HTTPException(error.status_code, error.detail, error.headers) from None
        except AssertionError as error:
            raise HTTPException(403, str(error) or None) from None
        except ChangedField as error:
            raise HTTPException(500, f"in the handler for {permission}, {error}") from None
        if result is False:
            raise HTTPException(403, "the authorization handler has denied the request")
        return result

    async def authorize(self, permission: str, value: Json) -> AuthFilter:
        """Do what :meth:`ask` does, and return the handler's filter.

        The metadata in ``value`` then contains only JSON types.
        """
        allowed = AuthFilter.of(await self.ask(permission, value))
        if self.auth and isinstance(value.get("metadata"), Mapping):
            value["metadata"] = exact(value["metadata"], "the metadata")
        return allowed

    async def may_read(self, thread: StoredThread) -> bool:
        """Report whether a response may contain the state of a thread."""
        try:
            allowed = await self.authorize("threads.read", {"thread_id": thread["thread_id"]})
        except HTTPException as error:
            if error.status_code >= 500:
                raise
            return False
        return allowed.allows(thread)


SERVER = Caller(None, None, is_server=True)


def check_auth(auth: object) -> Auth:
    """Return the project's ``Auth``.

    Raise Invalid if the server would not call all its handlers.
    """
    if not isinstance(auth, Auth) or not authenticator_of(auth):
        raise Invalid(
            "auth.path must name a langgraph_sdk.Auth that has an @auth.authenticate function"
        )
    for name, parameter in signature_of(authenticator_of(auth)).parameters.items():
        if name not in ARGUMENTS and parameter.default is parameter.empty:
            raise Invalid(
                f"the authenticate function has the parameter {name!r}; "
                f"use only {', '.join(ARGUMENTS)}"
            )
    if unknown := resources_of(auth) - {"*", "threads", "assistants", "crons", "store"}:
        raise Invalid(
            f"auth has a handler for the unknown resource {min(unknown)!r}; "
            "the handlers of threads also guard runs"
        )
    return auth


async def authenticate(auth: Auth | None, request: Request, body: object) -> Caller:
    """Identify the user of a request, or raise 401."""
    if not auth:
        return Caller(None, None)
    function, headers = authenticator_of(auth), request.headers
    offered = {
        "request": request,
        "scope": request.scope,
        "body": body,
        "path": request.scope["path"],
        "method": request.method,
        "path_params": request.path_params,
        "query_params": dict(request.query_params),
        "headers": dict(headers.raw),
        "authorization": headers.get("authorization"),
    }
    arguments = {
        name: offered[name] for name in signature_of(function).parameters if name in offered
    }
    try:
        if inspect.iscoroutinefunction(function):
            result = function(**arguments)
        else:
            result = await asyncio.to_thread(function, **arguments)
        user = authenticated_user(await result if inspect.isawaitable(result) else result)
    except Auth.exceptions.HTTPException as error:
        raise HTTPException(error.status_code, error.detail, error.headers) from None
    except AssertionError:
        raise HTTPException(401) from None
    if not user:
        raise HTTPException(401)
    return Caller(auth, user)
