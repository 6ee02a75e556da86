# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives each user access to their own records.

$API_KEYS is a JSON object that maps keys to users.
"""

import json
import os
import secrets
from typing import Any

from langgraph_sdk import Auth

USERS: dict[str, str] = json.loads(os.environ["API_KEYS"])
auth = Auth()


@auth.authenticate
async def authenticate(authorization: str | None) -> str:
    for key, user in USERS.items():
        if secrets.compare_digest(f"Bearer {key}".encode(), (authorization or "").encode()):
            return user
    raise Auth.exceptions.HTTPException(401, "unknown API key")


@auth.on
async def own_records(ctx: Auth.types.AuthContext, value: Any) -> dict[str, str]:
    owner = {"owner": ctx.user.identity}
    value.setdefault("metadata", {}).update(owner)
    return owner


@auth.on.store
async def own_items(ctx: Auth.types.AuthContext, value: Any) -> None:
    """Prefix each namespace with the user. The store refuses periods, so escape them."""
    owner = ctx.user.identity.replace("%", "%25").replace(".", "%2E")
    # An id alone could equal the first label of a namespace, such as the id of a project.
    value["namespace"] = ("users", owner, *value["namespace"])
