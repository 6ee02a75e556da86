# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Looks up host names, and remembers their addresses for an outage of the name server."""

from __future__ import annotations

import copy
import functools
import ipaddress
import os
import socket
import sys
import threading
import time
from collections.abc import Sequence
from typing import Any, NamedTuple

# Seconds for which a connection waits for the name server, if the name has resolved before.
LOOKUP_WAIT = 0.1
# Other systems report EAI_NONAME also if the name server is unreachable.
_REMOVED = (socket.EAI_NONAME,) if sys.platform == "linux" else ()


class Address(NamedTuple):
    """An address family, and the argument for ``socket.connect``."""

    family: int
    target: tuple[Any, ...]


class _Lookup:
    """One request to the system's resolver."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self.began = time.monotonic()
        self.done = threading.Event()
        self.error: Exception | None = None


class Host:
    """A host name and a port, with their last known addresses.

    It has no lock, because a race can only cause an extra lookup.
    """

    def __init__(self, name: str, port: int) -> None:
        self.name = name
        self._port = port
        self.addresses: list[Address] = []
        # The last answer, which outlasts a report that the name no longer exists.
        self._last_answer: list[Address] = []
        self._lookup: _Lookup | None = None

    def prefetch(self) -> None:
        """Start the first lookup, so that a later connection does not need the name server."""
        if not self._lookup:
            self._refresh()

    def resolve(
        self, timeout: float, alternatives: Sequence[Host], *, is_verified: bool = False
    ) -> list[Address]:
        """Return the current addresses, or the last known ones if the name server is slow or down.

        ``timeout`` applies only while the caller could connect to one of ``alternatives`` instead.
        The lookup then continues in the background. ``is_verified`` means that a certificate would
        reject another machine. The last known addresses then also replace "no such host", which a
        failing search domain can cause.
        """
        end = time.monotonic() + timeout
        lookup = self._refresh()
        for other in alternatives:
            other.prefetch()
        lookup.done.wait(max(lookup.began + LOOKUP_WAIT - time.monotonic(), 0))
        fallback = self._last_answer if is_verified else []
        while not (self.addresses or fallback) and not lookup.done.wait(LOOKUP_WAIT):
            if time.monotonic() >= end and any(other.addresses for other in alternatives):
                raise TimeoutError(f"the name server has not resolved {self.name}")
        addresses = self.addresses or fallback
        if not addresses:
            # The traceback of the stored error would keep the data of all callers.
            raise copy.copy(lookup.error) or OSError(f"{self.name} has no address")
        return addresses

    def _refresh(self) -> _Lookup:
        """Return the lookup in flight, or start one."""
        lookup = self._lookup
        if lookup and lookup.pid == os.getpid() and not lookup.done.is_set():
            return lookup
        lookup = _Lookup()
        if _needs_name_server(self.name):
            try:
                threading.Thread(
                    target=self._run, args=[lookup], name="hawserdb lookup", daemon=True
                ).start()
            except RuntimeError:  # the process is exiting, or has reached its thread limit
                self._run(lookup)
        else:
            self._run(lookup)
        self._lookup = lookup
        return lookup

    def _run(self, lookup: _Lookup) -> None:
        try:
            found = socket.getaddrinfo(self.name, self._port, type=socket.SOCK_STREAM)
            self.addresses = [Address(family, target) for family, _, _, _, target in found]
            self._last_answer = self.addresses
        except (OSError, UnicodeError) as error:
            lookup.error = copy.copy(error)
            if isinstance(error, socket.gaierror) and error.errno in _REMOVED:
                self.addresses = []  # they may belong to another machine by now
        finally:
            lookup.done.set()


@functools.lru_cache(256)
def host_of(name: str, port: int) -> Host:
    """Return the host that all clients of this process share."""
    return Host(name, port)


def _needs_name_server(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return name != "localhost"
    return False
