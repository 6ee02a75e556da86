# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that a project from Aegra keeps its users apart.

Aegra isolates users by itself. This server isolates them only through ``@auth.on`` handlers.
"""

from __future__ import annotations

import ast
import sys

from langgraph_sdk import Auth

from ....errors import Invalid
from ..compat import handler_of
from .config import AEGRA_FILE, Config

RESOURCES = {  # the actions that return or change the data of a user
    "threads": ("read", "search", "update", "delete", "create_run"),
    "assistants": ("read", "search", "update", "delete"),
    "crons": ("read", "search", "update", "delete"),
    "store": ("get", "search", "put", "delete", "list_namespaces"),
}
HANDLERS = """
    @auth.on
    async def own_records(ctx, value):
        owner = {"owner": ctx.user.identity}
        value.setdefault("metadata", {}).update(owner)
        return owner

    @auth.on.store
    async def own_items(ctx, value):
        owner = ctx.user.identity.replace("%", "%25").replace(".", "%2E")
        value["namespace"] = ("users", owner, *value["namespace"])"""


def is_from_aegra(config: Config) -> bool:
    """Report whether a project, whose modules are loaded, has run on Aegra."""
    has_file = config.is_for_aegra or (config.folder / AEGRA_FILE).exists()
    return has_file or "aegra_api" in sys.modules


def check_no_implicit_auth(config: Config) -> None:
    """Raise Invalid if a project without ``auth`` has the file that older Aegra loads by itself."""
    try:
        module = ast.parse((config.folder / "auth.py").read_bytes())
    except OSError, SyntaxError, ValueError:  # Aegra cannot load such a file either
        return
    names = (node for node in ast.walk(module) if isinstance(node, ast.Attribute))
    if any(ast.unparse(name) == "auth.authenticate" for name in names):
        raise Invalid(
            "older releases of Aegra load auth.py by themselves, but this server would "
            'authenticate no user; add "auth": {"path": "./auth.py:auth"} to '
            f"{config.file.name}, or rename auth.py if the project does not use it"
        )


def check_isolation(auth: Auth) -> None:
    """Raise Invalid if an action on the data of users has no handler."""
    shared = []
    for name, actions in RESOURCES.items():
        unguarded = [action for action in actions if not handler_of(auth, name, action)]
        if unguarded:
            shared.append(f"{name} ({', '.join(unguarded)})")
    if shared:
        raise Invalid(
            "Aegra isolates users by itself, but on this server they would share their data, "
            f"because no @auth.on handler covers {', '.join(shared)}. "
            "To share data on purpose, add a handler that returns nothing. "
            f"To isolate users, add these handlers:\n{HANDLERS}"
        )
