# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The two users of a plan.

Each has a secret in all of their data, and searches every response for the other's secret.
"""

from __future__ import annotations

import contextlib
import http.client
import json
from dataclasses import dataclass
from typing import Any

from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.server.deployment import Deployment

SECRETS = {"ann": "walrus7391", "bob": "heron2846"}


@dataclass(frozen=True)
class Response:
    status: int
    text: str

    @property
    def is_success(self) -> bool:
        return self.status < 300


class User:
    """A client of the servers.

    ``is_isolated`` means that the project's handlers keep the users apart.
    """

    def __init__(self, name: str, deployment: Deployment, *, is_isolated: bool) -> None:
        self.name, self.secret, self.deployment = name, SECRETS.get(name, "none"), deployment
        self.headers = {
            "Content-Type": "application/json",
            "Authorization": f"{name} {self.secret}",
            "X-Session": self.secret,
        }
        self._foreign = [
            secret for other, secret in SECRETS.items() if other != name and is_isolated
        ]

    def inspect(self, source: str, received: str) -> None:
        """Raise a violation if a text contains the secret of the other user."""
        for secret in self._foreign:
            if (place := received.find(secret)) >= 0:
                excerpt = received[max(place - 150, 0) : place + 50]
                raise Violation(
                    Invariant.ISOLATION,
                    "secret",
                    f"{source} shows {self.name} the other user's secret: {excerpt}",
                )

    def send(
        self, method: str, path: str, body: Any = None, *, may_stream_forever: bool = False
    ) -> Response:
        """Send a request, and inspect its response.

        With ``may_stream_forever``, ignore the body of a success.
        """
        with contextlib.closing(self.deployment.connection()) as connection:
            try:
                connection.request(
                    method, path, None if body is None else json.dumps(body), self.headers
                )
                response = connection.getresponse()
                text = (
                    "" if may_stream_forever and response.status < 300 else response.read().decode()
                )
            except (OSError, http.client.HTTPException) as error:
                self.deployment.check()
                raise Violation(
                    Invariant.TURNS,
                    "response",
                    f"{method} {path} has no complete response: {error!r}",
                ) from None
        self.inspect(f"{method} {path}", f"{response.headers}{text}")
        return Response(response.status, text)

    def call(
        self,
        path: str,
        body: Part | None = None,
        status: int = 200,
        *,
        method: str = "",
        check: str = "status",
    ) -> Any:
        """Return the result of a request.

        Raise a violation if its status differs, where 200 stands for any success.
        """
        response = self.send(method or ("GET" if body is None else "POST"), path, body)
        if status != (200 if response.is_success else response.status):
            raise Violation(
                Invariant.TURNS,
                check,
                f"{path} with {body} returns {response.status}, not {status}: {response.text}",
            )
        return json.loads(response.text or "null")
