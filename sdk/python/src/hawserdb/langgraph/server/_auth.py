# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the project's ``Auth`` handlers, and applies their filters."""

from __future__ import annotations

import asyncio
import inspect
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from langgraph_sdk import Auth
from starlette.exceptions import HTTPException
from starlette.requests import Request

from ..._base.signatures import signature_of
from ...errors import Invalid
from ._wire import Json, is_equal, listed, plain
from .compat import authenticator_of, handler_of, resources_of

ARGUMENTS = ("request", "scope", "body", "path", "method", "path_params", "query_params", "headers", "authorization")
IDS = ("thread_id", "run_id", "assistant_id", "cron_id")


class User:
    """An authenticated user, whose fields are both attributes and items. It is no Mapping, so events never contain it."""

    def __init__(self, fields: Json) -> None:
        self._fields = {"display_name": fields["identity"], "is_authenticated": True, "permissions": [], **fields}

    def __getattr__(self, name: str) -> Any:
        fields = self.__dict__.get("_fields", {})
        if name in fields:
            return fields[name]
        if name in ("get", "keys", "items", "values"):
            return getattr(fields, name)
        raise AttributeError(name)

    def __getitem__(self, name: str) -> Any:
        return self._fields[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)


@dataclass(frozen=True)
class Filter:
    """The conditions that a handler puts on the metadata of records."""

    equal: Json = field(default_factory=dict)
    contained: Json = field(default_factory=dict)

    @classmethod
    def of(cls, result: object) -> Filter:
        """Parse the result of a handler. An unknown form denies the request."""
        if result is False:
            raise HTTPException(403, "the authorization handler has denied the request")
        found = cls()
        if result is None or result is True:
            return found
        if not isinstance(result, Mapping):
            raise HTTPException(500, "an authorization handler must return None, a bool or a filter")
        for key, rule in plain(result).items():
            for operator, value in (rule if isinstance(rule, dict) and rule else {"$eq": rule}).items():
                if key.startswith("$") or operator not in ("$eq", "$contains"):
                    raise HTTPException(500, f"the authorization filter for {key!r} may use only $eq and $contains")
                (found.equal if operator == "$eq" else found.contained)[key] = value
        return found

    def allows(self, record: Json) -> bool:
        """Report whether a record meets all conditions."""
        metadata = record["metadata"]
        return all(key in metadata and is_equal(metadata[key], value) for key, value in self.equal.items()) and all(
            isinstance(metadata.get(key), list)
            and all(any(is_equal(item, each) for each in metadata[key]) for item in listed(value))
            for key, value in self.contained.items()
        )

    def check_write(self, record: Json) -> None:
        """Refuse to save a record outside the filter, which could appear among the records of another user."""
        if not self.allows(record):
            raise HTTPException(403, "the metadata does not match the filter of the authorization handler")


ANY = Filter()


@dataclass(frozen=True)
class Caller:
    """The user of a request or a cron. Both fields are None in a project without ``auth``."""

    auth: Auth | None
    user: Json | None = field(repr=False)

    async def authorize(self, permission: str, value: Json) -> Filter:
        """Call the handler for "RESOURCE.ACTION", which may change ``value``, and return its filter."""
        names: Any = permission.split(".")
        if not self.auth or not (handler := handler_of(self.auth, *names)):
            return ANY
        if not self.user:
            raise HTTPException(403, "the cron has no user, because it was created before the project had auth; update it")
        user: Any = User(self.user)
        value.update({key: uuid.UUID(value[key]) for key in IDS if isinstance(value.get(key), str)})
        try:
            return Filter.of(await handler(ctx=Auth.types.AuthContext(user.permissions, user, *names), value=value))
        except Auth.exceptions.HTTPException as error:
            raise HTTPException(error.status_code, error.detail, error.headers) from None
        except AssertionError as error:
            raise HTTPException(403, str(error) or None) from None


def check_auth(auth: object) -> Auth:
    """Return the project's ``Auth``, or raise Invalid if the server would not call all of its handlers."""
    if not isinstance(auth, Auth) or not authenticator_of(auth):
        raise Invalid("auth.path must name a langgraph_sdk.Auth that has an @auth.authenticate function")
    for name, parameter in signature_of(authenticator_of(auth)).parameters.items():
        if name not in ARGUMENTS and parameter.default is parameter.empty:
            raise Invalid(f"the authenticate function has the parameter {name!r}; use only {', '.join(ARGUMENTS)}")
    if unknown := resources_of(auth) - {"*", "threads", "assistants", "crons", "store"}:
        raise Invalid(f"auth has a handler for the unknown resource {min(unknown)!r}; the handlers of threads also guard runs")
    return auth


async def authenticate(auth: Auth | None, request: Request, body: object) -> Caller:
    """Identify the user of a request, or raise 401."""
    if not auth:
        return Caller(None, None)
    function, headers = authenticator_of(auth), request.headers
    values = (request, request.scope, body, request.scope["path"], request.method, request.path_params, dict(request.query_params))
    offered = dict(zip(ARGUMENTS, (*values, dict(headers.raw), headers.get("authorization")), strict=True))
    arguments = {name: offered[name] for name in signature_of(function).parameters if name in offered}
    try:
        result = function(**arguments) if inspect.iscoroutinefunction(function) else await asyncio.to_thread(function, **arguments)
        user = _fields_of(await result if inspect.isawaitable(result) else result)
    except Auth.exceptions.HTTPException as error:
        raise HTTPException(error.status_code, error.detail, error.headers) from None
    except AssertionError:
        raise HTTPException(401) from None
    if not user.get("identity") or not user.get("is_authenticated", True):
        raise HTTPException(401)
    return Caller(auth, user)


def _fields_of(user: object) -> Json:
    if isinstance(user, str):
        return {"identity": user}
    names = ("identity", "display_name", "is_authenticated", "permissions", *getattr(user, "__dict__", ()))
    attributes = {name: getattr(user, name) for name in names if hasattr(user, name) and not name.startswith("_")}
    return dict(plain(user if isinstance(user, Mapping) else attributes))
