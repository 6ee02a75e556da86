# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Loads credentials, and the contexts that contain the addresses of clusters."""

from __future__ import annotations

import contextlib
import json
import os
import ssl
import stat
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .._base.errors import Invalid
from .._base.setting import check_path, encoding_of, parse_token, variable

RELOAD_INTERVAL = 1.0  # minimum seconds between two checks for a changed file
MAX_TOKEN_FILE = 16 << 10  # bytes


class FileCache:
    """Caches a value that is built from files, and rebuilds it when one of the files changes."""

    def __init__(self, make: Callable[[], Any], *files: str | None) -> None:
        self._make, self._files = make, [Path(file).expanduser() for file in files if file]
        self._lock = threading.Lock()
        self._checked_at = time.monotonic()
        self._stats = self._stat()
        self._value = make()  # raises if the files are invalid

    def _stat(self) -> list[tuple[int, int, int]]:
        stats = [file.stat() for file in self._files]
        return [(info.st_mtime_ns, info.st_size, info.st_ino) for info in stats]

    def get(self, max_age: float = RELOAD_INTERVAL) -> Any:
        """Return the value, after a check of the files unless one was made within ``max_age``.

        While the files are unreadable or invalid, as during a rotation, return the previous value.
        """
        with self._lock:
            if self._files and time.monotonic() - self._checked_at >= max_age:
                self._checked_at = time.monotonic()
                try:
                    stats = self._stat()
                    if stats != self._stats:
                        self._value, self._stats = self._make(), stats
                except OSError, Invalid:
                    pass
            return self._value


class Credentials:
    """A token or a client certificate, and the trusted CA certificates."""

    def __init__(
        self,
        token: str | None = None,
        token_file: str | None = None,
        ca: str | None = None,
        cert: str | None = None,
        key: str | None = None,
    ) -> None:
        if bool(cert) != bool(key):
            raise Invalid(
                "a client certificate and its key must be set together; "
                "if one file contains both, set it for both"
            )
        self._token = parse_token(token or "", "the token argument or $HAWSER_TOKEN")
        self._token_file = None if self._token else token_file
        check_path(self._token_file, "token_file")
        self._ca, self._cert, self._key = None if ca == "system" else ca, cert, key
        try:
            self._headers = FileCache(self._make_headers, self._token_file)
        except OSError as error:
            raise Invalid(f"cannot read the token file: {error}") from error
        self._tls: FileCache | None = None
        self._settings: tuple[float, dict[str, str | None]] = (-RELOAD_INTERVAL, {})

    def settings(self) -> dict[str, str | None]:
        """Return the arguments that recreate these credentials in another process.

        That process may have another working directory.
        """
        if time.monotonic() - self._settings[0] >= RELOAD_INTERVAL:
            files = {
                "token_file": self._token_file,
                "ca": self._ca,
                "cert": self._cert,
                "key": self._key,
            }
            paths = {name: _shared_path(file) for name, file in files.items()}
            token = (
                None
                if paths["token_file"]
                else self.headers().get("Authorization", "").removeprefix("Bearer ")
            )
            # A missing TLS file must cause an error in the other process, and not a fallback to the
            # default certificates.
            paths |= {
                name: os.devnull
                for name in ("ca", "cert", "key")
                if files[name] and not paths[name]
            }
            self._settings = (time.monotonic(), {"token": token, **paths})
        return self._settings[1]

    def headers(self) -> dict[str, str]:
        """Return the authentication headers."""
        headers: dict[str, str] = self._headers.get()
        return headers

    def reloaded_headers(self) -> dict[str, str]:
        """Return the authentication headers after reading the token file, if it has changed."""
        headers: dict[str, str] = self._headers.get(0)
        return headers

    def _make_headers(self) -> dict[str, str]:
        token = self._token
        if self._token_file:
            with Path(self._token_file).expanduser().open("rb") as file:
                data = file.read(MAX_TOKEN_FILE + 1)
            token = parse_token(data, self._token_file)
            if not token or len(data) > MAX_TOKEN_FILE:
                raise Invalid(
                    f"{self._token_file} must contain exactly one token, "
                    "but it is empty or larger than 16 KiB"
                )
        return {"Authorization": f"Bearer {token}"} if token else {}

    def tls(self) -> ssl.SSLContext:
        """Return the TLS context. The files are not read before the first HTTPS connection."""
        if not self._tls:
            for file in (self._ca, self._cert, self._key):
                check_path(file, "TLS files")
            try:
                self._tls = FileCache(self._make_tls, self._ca, self._cert, self._key)
            except OSError as error:  # including ssl.SSLError
                raise Invalid(f"cannot load the TLS files: {error}") from error
        context: ssl.SSLContext = self._tls.get()
        return context

    def _make_tls(self) -> ssl.SSLContext:
        context = ssl.create_default_context(
            cafile=Path(self._ca).expanduser() if self._ca else None
        )
        if self._cert and self._key:
            context.load_cert_chain(Path(self._cert).expanduser(), Path(self._key).expanduser())
        return context


def _shared_path(file: str | None) -> str | None:
    """Return the path of a file for another process, or None if it is missing or is a pipe."""
    with contextlib.suppress(OSError):
        path = Path(file).expanduser().absolute() if file else None
        if path and path.is_file():
            return (
                None
                if str(path).startswith(("/dev/fd/", "/dev/stdin", "/proc/self/"))
                else str(path)
            )
    return None


def environment(name: str | None, *, has_url: bool) -> Callable[[str], str | None]:
    """Return a function that looks up a setting in the environment and in a context.

    An explicitly named context overrides the environment. The default context has lower priority
    than the environment, and applies only if no address is given elsewhere, so that a token is
    never sent to the wrong cluster.
    """
    name = name or variable("HAWSER_CONTEXT")
    is_named = bool(name)
    if not is_named and (has_url or variable("HAWSER_URL") or variable("HAWSER_ENDPOINTS")):
        return variable
    path, file = _read()
    name = name or file.get("use") or ""
    context = (file.get("contexts") or {}).get(name)
    if context is None:
        if name:
            raise Invalid(
                f"context {name!r} does not exist in {path}; "
                '"hawser context list" shows the contexts'
            )
        return variable
    if not context.get("url"):
        raise Invalid(f"context {name!r} has no HTTP addresses; add it again with --url")

    def find(key: str) -> str | None:
        if is_named and key == "HAWSER_TOKEN" and context.get("token_file"):
            return None  # the variable would override the context's token file
        own, other = variable(key), context.get(key.removeprefix("HAWSER_").lower())
        return (other or own) if is_named else (own or other)

    return find


def _read() -> tuple[Path, dict[str, Any]]:
    folder = (
        os.environ.get("XDG_CONFIG_HOME") or (os.name == "nt" and os.environ.get("APPDATA")) or ""
    )
    home = os.environ.get("HOME")
    if not folder and not home:
        return Path(), {}
    path = (Path(folder) if folder else Path(home or "") / ".config") / "hawser" / "contexts.json"
    try:
        if os.name != "nt" and path.stat().st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise Invalid(
                f"{path} is writable by other users, who could redirect you to another cluster; "
                "chmod 0600 it"
            )
        data = path.read_bytes()
        file = json.loads(data.decode(encoding_of(data)), object_pairs_hook=_reject_duplicate_keys)
    except FileNotFoundError:
        return path, {}
    except UnicodeDecodeError as error:
        problem = f"the file is not UTF-8 (at offset {error.start}); save it as UTF-8"
    except (OSError, ValueError) as error:
        problem = str(error)
    else:
        return path, file if isinstance(file, dict) else {}
    # The error has no cause, because decoding errors contain the whole file.
    raise Invalid(f"{path}: {problem}")


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, value in pairs:
        if key in result:
            raise ValueError(f"duplicate key {key!r}")
        result[key] = value
    return result
