# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts and stops the renewer, a child process that renews leases while Python is blocked.

This process renews its own leases whenever it can. A missing, slow or dead renewer therefore
matters only while the interpreter is blocked.
"""

from __future__ import annotations

import atexit
import contextlib
import json
import logging
import math
import mmap
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

from .._base.monotonic import now
from .lease import COVERED, DUE, OWN, SLOTS, TAGS, WORDS, Slot

log = logging.getLogger("hawserdb")

RESTART_INTERVAL = 1.0  # minimum seconds between two starts
START_TIMEOUT = 5.0  # seconds for which a new lease waits while another greenlet starts the renewer
MAX_UNSENT = 16 << 20  # bytes; a renewer that is further behind is replaced

# The renewer skips the package's __init__, whose imports would double its start time.
PROGRAM = (
    "import sys; package = sys.modules['hawserdb'] = type(sys)('hawserdb'); "
    "package.__path__ = sys.argv[1:2]; "
    "from hawserdb._leases.renewer_main import main; main(*map(int, sys.argv[2:]))"
)
PACKAGE_DIR = str(Path(__file__).absolute().parents[1])


def _unsupported_reason() -> str:
    """Return the reason why no renewer can run here, or ""."""
    if os.environ.get("HAWSER_RENEWER") == "off":
        return "$HAWSER_RENEWER is off"
    if os.name != "posix":
        return "this operating system is not supported"
    is_python = Path(sys.executable or "").name.lower().startswith(("python", "pypy"))
    # sys.executable would start the application again.
    if not is_python or getattr(sys, "frozen", False) or "__compiled__" in globals():
        return "this interpreter is frozen or embedded"
    return ""


def _memory() -> IO[bytes]:
    """Return an anonymous file. On Linux it needs no writable directory."""
    if sys.platform == "linux":
        with contextlib.suppress(AttributeError, OSError):
            return os.fdopen(os.memfd_create("hawserdb"), "r+b")
    import tempfile  # slow to import, and not needed on Linux

    return tempfile.TemporaryFile()


class Renewer:
    """The renewer of this process, for all clients and threads.

    No method waits for the renewer to answer.
    """

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self.absent = ""
        """The reason why the renewer is permanently unavailable, or ""."""
        self._lock = threading.RLock()  # guards the fields below
        self._file: IO[bytes] | None = None
        self._running: tuple[subprocess.Popen[bytes], socket.socket] | None = None
        self._started = -RESTART_INTERVAL
        self._lines: dict[int, bytes] = {}  # by slot: the messages that a restarted renewer needs
        self._free: list[Slot] = []
        self._unsent = bytearray()

    def add(self, sent: float, due: float) -> Slot | None:
        """Return a slot for a lease opened at ``sent``, or None if no renewer can cover it."""
        with self._lock:
            # A greenlet passes a lock that predates gevent's patch. If it then blocked the
            # interpreter, the greenlet that is starting the renewer could not finish.
            deadline = now() + START_TIMEOUT
            while self._started == math.inf and now() < deadline:
                time.sleep(0.005)
            self.maintain()
            if self.absent or len(self._lines) >= SLOTS:
                return None
            last = self._free.pop() if self._free else Slot(self._words, len(self._lines), 0)
            slot = Slot(self._words, last.index, (last.tag + 1) % TAGS)
            slot[COVERED], slot[OWN], slot[DUE] = 0, sent, due
            self._lines[slot.index] = b""
            return slot

    def update(self, slot: Slot, lease: Mapping[str, Any]) -> None:
        """Send the renewer the settings for the lease in a slot."""
        line = json.dumps({"slot": slot.index, "tag": slot.tag, **lease}).encode() + b"\n"
        with self._lock:
            self._lines[slot.index] = line
            self._unsent += line
            self.maintain()

    def remove(self, slot: Slot) -> None:
        """Stop the renewals for a slot, and free it."""
        with self._lock:
            slot[DUE] = 0
            del self._lines[slot.index]
            self._free.append(slot)

    def maintain(self) -> None:
        """Start the renewer if it is not running, and send it the pending messages."""
        with self._lock:
            code = self._running[0].poll() if self._running else None
            if code is not None or len(self._unsent) > MAX_UNSENT:
                self._stop()
            if code is not None and code > 0:  # it was not killed, so it would fail again
                self._give_up(f"the renewer process exited with code {code}")
            if not self._running and not self.absent and now() >= self._started + RESTART_INTERVAL:
                self._start()
            if not self._running:
                self._unsent.clear()
            elif self._unsent:
                # The next call sends the rest, or finds the renewer dead.
                with contextlib.suppress(OSError):
                    del self._unsent[
                        : self._running[1].send(
                            bytes(self._unsent), getattr(socket, "MSG_NOSIGNAL", 0)
                        )
                    ]

    def _give_up(self, reason: str) -> None:
        self.absent = reason
        log.info(
            "claims and locks will not be renewed while the interpreter is blocked: %s", reason
        )

    def _start(self) -> None:
        reason = _unsupported_reason()
        if reason:
            self._give_up(reason)
            return
        # Under gevent, other greenlets run during the start, and may pass the lock.
        self._started = math.inf
        try:
            self._spawn()
        except Exception as error:  # sandboxes and patched modules raise arbitrary exceptions
            self._give_up(f"the renewer process failed to start: {error}")
        finally:
            self._started = now()

    def _spawn(self) -> None:
        if not self._file:
            self._file = _memory()
            self._file.truncate(8 * WORDS * SLOTS)
            self._words = memoryview(mmap.mmap(self._file.fileno(), 0)).cast("q")
            util = sys.modules.get("multiprocessing.util")
            if util:
                # Children of multiprocessing exit without running atexit handlers.
                util.Finalize(None, self.close, exitpriority=0)
        flags = "-ISB" if sys.dont_write_bytecode else "-IS"
        ours, theirs = socket.socketpair()
        with theirs, contextlib.ExitStack() as on_error, contextlib.ExitStack() as always:
            on_error.enter_context(ours).setblocking(False)
            # gevent's Popen runs the fork handlers in the child, where forget() closes the original
            # descriptor.
            memory = os.dup(self._file.fileno())
            always.callback(os.close, memory)
            with contextlib.suppress(OSError):
                ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
            process = subprocess.Popen(  # noqa: S603
                [sys.executable, flags, "-c", PROGRAM, PACKAGE_DIR, str(os.getpid()), str(memory)],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                pass_fds=[memory],
                cwd="/",
                start_new_session=True,  # the program may catch Ctrl-C and continue
            )
            on_error.pop_all()
        self._running, self._unsent = (process, ours), bytearray().join(self._lines.values())

    def _stop(self) -> None:
        if self._running:
            (process, line), self._running = self._running, None
            line.close()
            with contextlib.suppress(OSError, subprocess.TimeoutExpired):
                process.kill()
                process.wait(5)

    def close(self) -> None:
        """Stop the renewer permanently, and reap its process."""
        with self._lock:
            self.absent = "this process is exiting"
            self._stop()
            if self._file:
                self._file.close()

    def forget(self) -> None:
        """Detach from the parent's renewer. Called in the child after a fork."""
        if self._running:
            self._running[0].returncode = 0  # not a child of this process
            self._running[1].close()
        if self._file:
            self._file.close()
        self._reset()


renewer = Renewer()
atexit.register(renewer.close)
if sys.platform != "win32":
    os.register_at_fork(after_in_child=renewer.forget)
