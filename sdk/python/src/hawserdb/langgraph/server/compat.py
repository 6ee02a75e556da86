# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of LangGraph, its SDK and langchain-core, which have no public API for a server."""

from __future__ import annotations

import os
import types
from typing import Any

from ..._adapters.compat import LANGCHAIN_CORE
from ..._adapters.release import Release

LANGGRAPH = Release("LangGraph", "langgraph", "1.3.5", oldest="1.3.5")
SDK = Release("LangGraph's SDK", "langgraph-sdk", "0.4.17", oldest="0.4.17")

LANGGRAPH.refuse_newer()

with LANGGRAPH.checked({}):
    from langgraph.store.base import BaseStore
    from langgraph.stream import StreamChannel as StreamChannel
    from langgraph.stream import StreamTransformer as StreamTransformer

with LANGCHAIN_CORE.checked({}):
    from langchain_core.language_models._compat_bridge import message_to_events as message_to_events

_SDK_PARTS = (
    "langgraph_sdk.Auth._authenticate_handler",
    "langgraph_sdk.Auth._global_handlers",
    "langgraph_sdk.Auth._handlers",
    "langgraph_sdk._async.client._registered_transports",
    "langgraph_sdk._async.client.get_client.__LANGGRAPH_DEFER_LOOPBACK_TRANSPORT",
)

with SDK.checked(dict.fromkeys(_SDK_PARTS, "")):
    from langgraph_sdk import Auth
    from langgraph_sdk._async import client as _client
    from langgraph_sdk.runtime import _ExecutionRuntime, _ReadRuntime


def connect_local_clients(app: object) -> None:
    """Make each later ``get_client()`` without a URL call an ASGI application."""
    os.environ["__LANGGRAPH_DEFER_LOOPBACK_TRANSPORT"] = "true"
    vars(_client)["_registered_transports"] = types.SimpleNamespace(append=lambda transport: setattr(transport, "app", app))


def authenticator_of(auth: Auth) -> Any:
    """Return the function of ``@auth.authenticate``, or None."""
    return auth._authenticate_handler


def handler_of(auth: Auth, resource: str, action: str) -> Any:
    """Return the most specific function of ``@auth.on``, or None."""
    candidates = [auth._handlers.get(key) for key in ((resource, action), (resource, "*"), ("*", action))]
    return next((handlers[-1] for handlers in (*candidates, auth._global_handlers) if handlers), None)


def is_general(auth: Auth, handler: object) -> bool:
    """Report whether a handler is the function of a bare ``@auth.on``."""
    return handler in auth._global_handlers


def has_handlers(auth: Auth) -> bool:
    """Report whether the project has any function of ``@auth.on``."""
    return bool(auth._handlers or auth._global_handlers)


def resources_of(auth: Auth) -> set[str]:
    """Return the resources that have handlers."""
    return {resource for resource, _ in auth._handlers}


def server_runtime(purpose: Any, user: Any, store: BaseStore, context: Any) -> object:
    """Return the ``ServerRuntime`` for a graph factory."""
    if purpose == "threads.create_run":
        return _ExecutionRuntime(access_context=purpose, user=user, store=store, context=context)
    return _ReadRuntime(access_context=purpose, user=user, store=store)
