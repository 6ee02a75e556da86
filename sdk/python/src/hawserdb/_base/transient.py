# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Classifies the errors of common libraries as transient or permanent, without importing them."""

from __future__ import annotations

import contextlib
import errno
import http.client
import re
import socket
import ssl
from collections.abc import Iterator, Mapping
from typing import Any

from .errors import HawserError, NotFound
from .retry_after import MAX_RETRY_AFTER, delay_in, to_seconds

NOT_EXECUTED = (408, 425, 429)
BUSY = frozenset((*NOT_EXECUTED, *range(500, 600))) - {501, 505}
BROKEN = (
    ConnectionError,
    TimeoutError,
    socket.gaierror,
    ssl.SSLEOFError,
    http.client.IncompleteRead,
)
UNREACHABLE = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTDOWN, errno.EHOSTUNREACH)
CLASSES = {
    *("ConnectionError", "Timeout", "ChunkedEncodingError"),  # requests; botocore has the first too
    *("TimeoutError", "ProtocolError"),  # urllib3
    *("TimeoutException", "NetworkError", "RemoteProtocolError"),  # httpx
    *("ClientConnectionError", "ClientPayloadError"),  # aiohttp
    # From the SDKs of OpenAI, Anthropic and AWS.
    *("APIConnectionError", "ReadTimeoutError", "ConnectionClosedError"),
}
GRPC = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "ABORTED")
# The codes and types that model APIs put into an error body. An error inside a stream has no other
# status.
KINDS = {
    **dict.fromkeys(
        (
            "invalid_request_error",
            "context_length_exceeded",
            "authentication_error",
            "permission_error",
        ),
        400,
    ),
    **dict.fromkeys(("not_found_error", "request_too_large"), 400),
    **dict.fromkeys(
        (
            "rate_limit_error",
            "rate_limit_exceeded",
            "too_many_requests",
            "insufficient_quota",
            "billing_error",
        ),
        429,
    ),
    **dict.fromkeys(
        ("api_error", "server_error", "internal_error", "internal_server_error", "timeout_error"),
        500,
    ),
    **dict.fromkeys(("overloaded", "overloaded_error", "server_is_overloaded", "slow_down"), 503),
    **dict.fromkeys(("service_unavailable", "service_unavailable_error"), 503),
    "ThrottlingException": 429,
}
# Some errors have a misleading status. A request above the token limit per minute gets 429, but can
# never succeed. AWS throttles with 400, and Anthropic reports missing credit with 400 or 402.
TOO_LARGE = re.compile(r"(?i)request too large")
THROTTLED = re.compile(r"ThrottlingException|credit balance is too low|billing_error")
IN_TEXT = re.compile(r"(?i)\b(?:HTTP(?: error)?|status(?: code)?|too many)\W{1,3}([45]\d\d)\b")
PHRASES = re.compile(
    r"(?i)service unavailable|too many requests|bad gateway|gateway time-?out"
    r"|rate limit (exceeded|reached)"
    r"|(is|are|currently|server|model|service) overloaded"
)
MAX_CAUSES = 20  # chained exceptions that are examined
MAX_TEXT = 20_000  # characters of an error message that are searched
# Matches Google's RetryInfo.
RETRY_DELAY = re.compile(r"retryDelay\W{1,12}?(-?[\d.]+)s|retry_delay \{\s*seconds: (\d+)")


def is_transient(error: BaseException) -> bool:
    """Report whether a step that raised this error may succeed on a retry.

    Broken connections, timeouts, and retryable HTTP and gRPC statuses are transient, even if a
    library has wrapped them in its own error. So is a message to an agent that has not started yet.
    An error's attribute ``transient`` overrides these rules.
    """
    return bool(verdict(error))


def verdict(error: BaseException) -> bool | None:
    """Return whether an error is transient, or None if that cannot be determined."""
    chain = list(causes(error))
    is_distrusted = any(isinstance(cause, ssl.SSLCertVerificationError) for cause in chain)
    result = None
    for cause in chain:
        mark = field(cause, "transient")
        if isinstance(mark, bool):
            return mark
        if isinstance(cause, HawserError):
            return cause.retry != "never" or (isinstance(cause, NotFound) and bool(cause.agent))
        members = field(cause, "exceptions")
        if isinstance(members, tuple) and members:  # a task group
            return all(
                isinstance(member, BaseException) and is_transient(member) for member in members
            )
        status = status_of(cause)
        if status == 413:  # the cause may be the same response with the status 429
            return False
        # The value "false" is ignored: it does not mean that an outage is permanent.
        should_retry = _headers(cause).get("x-should-retry") == "true"
        if status in BUSY or should_retry or (_is_broken(cause) and not is_distrusted):
            return True
        if status >= 400 or _grpc_code(cause) or is_distrusted:
            result = False
    return result


def retry_after(error: BaseException) -> float:
    """Return the delay that a service requested before the next attempt.

    The delay is read from the error and from the errors that it wraps: from the headers
    ``retry-after-ms`` and ``Retry-After``, from gRPC pushback, from Google's ``RetryInfo``, or from
    an attribute ``retry_after`` in seconds. This function never raises.

    Args:
        error: The error of any library.

    Returns:
        Seconds, at most one hour, or 0.0 if the service requested no valid delay.
    """
    errors = list(causes(error))
    for cause in errors:
        own = field(cause, "retry_after")
        if isinstance(own, (int, float)) and own > 0:
            return float(min(own, MAX_RETRY_AFTER))
        delay = delay_in(_headers(cause))
        info = RETRY_DELAY.search(_text(cause)) if delay is None else None
        if info:
            delay = to_seconds(info[1] or info[2])
        if delay:
            return delay
        members = field(cause, "exceptions")
        if isinstance(members, tuple) and len(errors) < MAX_CAUSES:
            # The error of a task group.
            errors.extend(
                e
                for member in members[:MAX_CAUSES]
                if isinstance(member, BaseException)
                for e in causes(member)
            )
    return 0.0


def _headers(error: BaseException) -> dict[str, str]:
    """Return the response headers or gRPC trailers in one error, with names in lower case."""
    result: dict[str, str] = {}
    for path in (
        "response.headers",
        "headers",
        "response.ResponseMetadata.HTTPHeaders",
        "resp",
        "trailing_metadata",
    ):
        with contextlib.suppress(Exception):  # the attribute can be any object
            headers = field(error, *path.split("."))
            for name, value in headers() if path == "trailing_metadata" else headers.items():
                result.setdefault(name.lower(), str(value))
    return result


def _text(error: BaseException) -> str:
    """Return the message of one error, with the response body if the error keeps it."""
    try:
        return f"{str(error)[:MAX_TEXT]} {str(field(error, 'body') or '')[:MAX_TEXT]}"
    except Exception:  # raised by the error's own __str__
        return ""


def causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an error and its chain of causes."""
    cause: BaseException | None = error
    for _ in range(MAX_CAUSES):
        if cause is None:
            return
        yield cause
        reason = field(cause, "reason")  # urllib
        cause = cause.__cause__ or (
            reason if isinstance(reason, BaseException) else cause.__context__
        )


def _is_broken(error: BaseException) -> bool:
    if isinstance(error, BROKEN) or (isinstance(error, OSError) and error.errno in UNREACHABLE):
        return True
    if type(error).__name__ == "LocalProtocolError":  # httpx: the request itself is wrong
        return False
    is_named = any(kind.__name__ in CLASSES for kind in type(error).__mro__)
    return is_named or (_grpc_code(error) in GRPC and "larger than max" not in str(error))


def _grpc_code(error: BaseException) -> str:
    is_grpc = any(kind.__name__ == "RpcError" for kind in type(error).__mro__) and callable(
        code := field(error, "code")
    )
    return str(field(code(), "name")) if is_grpc else ""


def status_of(error: BaseException) -> int:
    """Return the HTTP status that describes one error, or 0 for none."""
    status = _status_in_fields(error) or _status_of_body(error) or _status_in_message(error)
    if status == 429 and TOO_LARGE.search(_text(error)):
        return 413
    return 429 if status in (400, 402) and THROTTLED.search(_text(error)) else status


def _status_in_fields(error: BaseException) -> int:
    for path in (
        "status_code",
        "response.status_code",
        "code",
        "status",
        "response.ResponseMetadata.HTTPStatusCode",
    ):
        status = field(error, *path.split("."))
        if isinstance(status, int) and 400 <= status < 600:
            return status
    return 0


def _status_of_body(error: BaseException) -> int:
    for path in (
        "body.error.code",
        "body.code",
        "body.error.type",
        "body.type",
        "response.Error.Code",
    ):
        kind = field(error, *path.split("."))
        if isinstance(kind, (str, int)):
            if kind in KINDS:
                return KINDS[str(kind)]
            if re.fullmatch(r"[45][0-9][0-9]", str(kind)):  # gateways such as OpenRouter
                return int(kind)
    return 0


def _status_in_message(error: BaseException) -> int:
    text = error.args[0][:1000] if error.args and isinstance(error.args[0], str) else ""
    match = IN_TEXT.search(text)
    if match:
        return int(match[1])
    return 503 if PHRASES.search(text) else 0


def field(value: object, *path: str) -> Any:
    """Return a nested attribute or key of an arbitrary object, or None if it is missing."""
    try:
        for name in path:
            value = value.get(name) if isinstance(value, Mapping) else getattr(value, name, None)
    except Exception:  # raised by the object's own property
        return None
    return value
