# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Admits only the users of this server's cluster, and gives each user their own records.

$CLUSTER_NAME is the name of the cluster in $HAWSER_URL, as tokens spell it.
"""

import hashlib
import os
from pathlib import Path
from typing import Any

import jwt
from langgraph_sdk import Auth

CLUSTER = os.environ["CLUSTER_NAME"]
PUBLIC_KEY = Path(__file__).with_name("public.pem").read_text()
auth = Auth()


@auth.authenticate
async def authenticate(authorization: str | None) -> str:
    """Verify the token again, so that a wrong route cannot run a thread in two clusters."""
    _, _, token = (authorization or "").partition(" ")
    try:
        claims = jwt.decode(
            token,
            PUBLIC_KEY,
            algorithms=["RS256"],
            audience="chat",
            options={"require": ["sub", "exp", "cluster"]},
        )
    except jwt.InvalidTokenError:
        raise Auth.exceptions.HTTPException(
            401, "the token is missing, invalid or expired; log in again"
        ) from None
    if claims["cluster"] != CLUSTER:
        raise Auth.exceptions.HTTPException(
            421,
            f"the user belongs to the cluster {claims['cluster']}, but this server belongs to "
            f"{CLUSTER}; check the proxy's backends",
        )
    return str(claims["sub"])


@auth.on
async def own_records(ctx: Auth.types.AuthContext, value: Any) -> dict[str, str]:
    owner = {"owner": ctx.user.identity}
    value.setdefault("metadata", {}).update(owner)
    return owner


@auth.on.store
async def own_items(ctx: Auth.types.AuthContext, value: Any) -> None:
    """Prefix each namespace with a hash, because the store refuses names like ada@example.com."""
    owner = hashlib.sha256(ctx.user.identity.encode()).hexdigest()
    value["namespace"] = (owner, *value["namespace"])
