# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the package of 0.3.0, whose durable runs read the host's clock, follow a node's test clock."""

from __future__ import annotations

import datetime
import os
import sys
import time
import types

import hawserdb

host_time = time.time
"""The host's clock, also after :func:`follow`."""

_path: str | None = None
_offset = 0.0


def follow(path: str | os.PathLike[str]) -> None:
    """Add the offset in ``path``, a node's ``offset_file``, to the time that this process reads.

    It does nothing unless the package is that of 0.3.0. A later call replaces the file.
    """
    global _path
    if hawserdb.__version__ != "0.3.0":
        return
    is_first, _path = _path is None, os.fspath(path)
    if is_first:
        time.time = _node_time
        _replace_datetime()


def _node_time() -> float:
    global _offset
    try:
        with open(_path or "", "rb", buffering=0) as file:  # noqa: PTH123
            _offset = float(file.read())
    except FileNotFoundError:
        pass  # the node's folder has been removed, so the last offset stays
    return host_time() + _offset


class _AnyDatetime(type):
    def __instancecheck__(cls, value: object) -> bool:
        return isinstance(value, datetime.datetime)


class _Datetime(datetime.datetime, metaclass=_AnyDatetime):
    """Replaces the class ``datetime`` in one module.

    It creates only instances of the real class.
    """

    def __new__(cls, *args, **kwargs):
        return datetime.datetime(*args, **kwargs)

    @classmethod
    def now(cls, tz=None):
        return datetime.datetime.fromtimestamp(_node_time(), tz)


def _replace_datetime() -> None:
    """Make ``datetime.now`` follow the node in the modules of series.

    It does not call ``time.time``.
    """
    import hawserdb.durable  # noqa: F401

    shifted = types.SimpleNamespace(**vars(datetime) | {"datetime": _Datetime})
    for name, module in list(sys.modules.items()):
        if (
            name.startswith("hawserdb.durable.series")
            and getattr(module, "datetime", None) is datetime
        ):
            module.datetime = shifted
