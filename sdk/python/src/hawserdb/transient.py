# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tells the errors that pass by themselves, in the forms of common libraries. None of the libraries is imported."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import email.utils
import errno
import http.client
import re
import socket
import ssl
import time
from collections.abc import Iterator, Mapping
from typing import Any

from .errors import HawserError, NotFound

NOT_EXECUTED = (408, 425, 429)
BUSY = (*NOT_EXECUTED, 500, 502, 503, 504, 520, 521, 522, 523, 524, 529)
BROKEN = (
    ConnectionError, TimeoutError, asyncio.TimeoutError, concurrent.futures.TimeoutError, socket.gaierror, ssl.SSLEOFError,
    http.client.IncompleteRead,
)  # fmt: skip
UNREACHABLE = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTDOWN, errno.EHOSTUNREACH)
CLASSES = {
    *("ConnectionError", "Timeout", "ChunkedEncodingError"),  # requests; botocore has the first too
    *("TimeoutError", "ProtocolError"),  # urllib3
    *("TimeoutException", "NetworkError", "RemoteProtocolError"),  # httpx
    *("ClientConnectionError", "ClientPayloadError"),  # aiohttp
    *("APIConnectionError", "ReadTimeoutError", "ConnectionClosedError"),  # the SDKs of OpenAI, Anthropic and AWS
}
GRPC = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "ABORTED")
# Errors within a stream have the status 200, and AWS throttles with 400.
KINDS = {"overloaded_error": 529, "rate_limit_error": 429, "api_error": 500, "server_error": 500, "ThrottlingException": 429}
IN_TEXT = re.compile(r"(?i)\b(?:HTTP(?: error)?|status(?: code)?|too many)\W{1,3}([45]\d\d)\b")
PHRASES = re.compile(r"(?i)service unavailable|too many requests|bad gateway|gateway time-?out|rate limit exceeded")
MOST_CAUSES = 20
MAX_TEXT = 20_000  # characters of an error message that are searched
MAX_RETRY_AFTER = 3600.0  # seconds; Go and TypeScript have the same limit
NUMBER = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)\s*(?:,|$)")  # repeated headers are joined with commas
RETRY_DELAY = re.compile(r"retryDelay\W{1,12}?(-?[\d.]+)s|retry_delay \{\s*seconds: (\d+)")  # Google's RetryInfo


def is_transient(error: BaseException) -> bool:
    """Report whether a step that failed so may succeed later.

    That is the case for broken connections, timeouts, and answers of HTTP and gRPC that say so, also
    when a library has wrapped them in an error of its own, and for a message to an agent that
    has not started yet. An error with the attribute ``transient`` decides by itself.
    """
    return bool(verdict(error))


def verdict(error: BaseException) -> bool | None:
    """Return whether an error is transient, None if nothing in it tells."""
    chain = list(causes(error))
    is_distrusted = any(isinstance(cause, ssl.SSLCertVerificationError) for cause in chain)
    found = None
    for cause in chain:
        if isinstance(mark := field(cause, "transient"), bool):
            return mark
        if isinstance(cause, HawserError):
            return cause.retry != "never" or (isinstance(cause, NotFound) and bool(cause.agent))
        if isinstance(members := field(cause, "exceptions"), tuple) and members:  # of a task group
            return all(isinstance(member, BaseException) and is_transient(member) for member in members)
        status = status_of(cause)
        if status in BUSY or (_is_broken(cause) and not is_distrusted):
            return True
        if status >= 400 or _grpc_code(cause) or is_distrusted:
            found = False
    return found


def retry_after(error: BaseException) -> float:
    """Return the delay that a service requested before the next attempt.

    The delay is read from the response headers in the error or in an error that it wraps (see
    :func:`delay_in`), or from Google's ``RetryInfo``. This function never raises.

    Args:
        error: The error of any library.

    Returns:
        Seconds, at most one hour, or 0.0 if the service requested no valid delay.
    """
    errors = list(causes(error))
    for cause in errors:
        delay = delay_in(_headers(cause))
        if delay is None and (info := RETRY_DELAY.search(_text(cause))):
            delay = _seconds(info[1] or info[2])
        if delay:
            return delay
        if isinstance(members := field(cause, "exceptions"), tuple) and len(errors) < MOST_CAUSES:  # a task group
            errors.extend(e for member in members[:MOST_CAUSES] if isinstance(member, BaseException) for e in causes(member))
    return 0.0


def delay_in(headers: Mapping[str, str]) -> float | None:
    """Return the delay that response headers request.

    Args:
        headers: Headers with names in lower case. ``retry-after-ms`` and ``grpc-retry-pushback-ms`` take
            precedence over ``retry-after``, which is a number of seconds or an HTTP date.

    Returns:
        Seconds, at most one hour, or None if the headers request no valid delay.
    """
    for name, per_second in (("retry-after-ms", 1000), ("grpc-retry-pushback-ms", 1000), ("retry-after", 1)):
        if (delay := _seconds(headers.get(name, ""), per_second)) is not None:
            return delay
    with contextlib.suppress(ValueError, OverflowError, IndexError):
        if date := email.utils.parsedate_tz(headers.get("retry-after", "")):  # a date without a zone is in UTC
            return min(max(email.utils.mktime_tz(date) - time.time(), 0.0), MAX_RETRY_AFTER)
    return None


def _seconds(text: str, per_second: int = 1) -> float | None:
    number = NUMBER.match(text.strip())
    return min(float(number[1]) / per_second, MAX_RETRY_AFTER) if number else None


def _headers(error: BaseException) -> dict[str, str]:
    """Return the response headers or gRPC trailers in one error, with names in lower case."""
    found: dict[str, str] = {}
    for place in ("response.headers", "headers", "response.ResponseMetadata.HTTPHeaders", "resp", "trailing_metadata"):
        with contextlib.suppress(Exception):  # the attribute can be any object
            headers = field(error, *place.split("."))
            for name, value in headers() if place == "trailing_metadata" else headers.items():
                found.setdefault(name.lower(), str(value))
    return found


def _text(error: BaseException) -> str:
    """Return the message of one error, with the response body if the error keeps it."""
    try:
        return f"{str(error)[:MAX_TEXT]} {str(field(error, 'body') or '')[:MAX_TEXT]}"
    except Exception:  # raised by the error's own __str__
        return ""


def causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an error and what it wraps."""
    cause: BaseException | None = error
    for _ in range(MOST_CAUSES):
        if cause is None:
            return
        yield cause
        reason = field(cause, "reason")  # of urllib
        cause = cause.__cause__ or (reason if isinstance(reason, BaseException) else cause.__context__)


def _is_broken(error: BaseException) -> bool:
    if isinstance(error, BROKEN) or (isinstance(error, OSError) and error.errno in UNREACHABLE):
        return True
    if type(error).__name__ == "LocalProtocolError":  # httpx: the request itself is wrong
        return False
    is_named = any(kind.__name__ in CLASSES for kind in type(error).__mro__)
    return is_named or (_grpc_code(error) in GRPC and "larger than max" not in str(error))


def _grpc_code(error: BaseException) -> str:
    is_grpc = any(kind.__name__ == "RpcError" for kind in type(error).__mro__) and callable(code := field(error, "code"))
    return str(field(code(), "name")) if is_grpc else ""


def status_of(error: BaseException) -> int:
    """Return the status of HTTP in an error, 0 for none."""
    for path in (("body", "error", "type"), ("body", "type"), ("response", "Error", "Code")):
        if isinstance(kind := field(error, *path), str) and kind in KINDS:
            return KINDS[kind]
    places = ("status_code", "response.status_code", "code", "status", "response.ResponseMetadata.HTTPStatusCode")
    for place in places:
        if isinstance(status := field(error, *place.split(".")), int) and 100 <= status < 600:
            return status
    text = error.args[0][:1000] if error.args and isinstance(error.args[0], str) else ""
    if said := IN_TEXT.search(text):
        return int(said[1])
    return 503 if PHRASES.search(text) else 0


def field(value: object, *path: str) -> Any:
    """Return an attribute or a key of somebody else's object, None if there is none."""
    try:
        for name in path:
            value = value.get(name) if isinstance(value, Mapping) else getattr(value, name, None)
    except Exception:  # of the object's own property
        return None
    return value
