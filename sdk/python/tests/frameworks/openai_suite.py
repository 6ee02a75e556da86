# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A pytest plugin that runs the session tests of OpenAI's SDK.

HawserSession takes the place of SQLiteSession.
"""

from __future__ import annotations

import asyncio
import inspect
import re
import secrets
from typing import Any

import agents
import pytest

from hawserdb import Hawser
from hawserdb.openai import HawserSession

# Matches tests that open SQLite directly, use private parts of SQLiteSession, or use a session
# after close().
OF_SQLITE = re.compile(r"sqlite3|session\w*\._(lock|conn|shared)|test_sqlite_session_closed_")
HAWSER = Hawser()


class Session(HawserSession):
    def __init__(self, session_id: str, db_path: Any = None, **more: Any) -> None:
        super().__init__(
            session_id, HAWSER, prefix=f"suite{db_path or secrets.token_hex(8)}", **more
        )

    def close(self) -> None:
        pass


agents.SQLiteSession = Session  # type: ignore[misc, assignment]


def pytest_collection_modifyitems(config: pytest.Config, items: list[Any]) -> None:
    assert {item.module.SQLiteSession for item in items} == {Session}
    others = [item for item in items if OF_SQLITE.search(inspect.getsource(item.function))]
    config.hook.pytest_deselected(items=others)
    items[:] = [item for item in items if item not in others]


def pytest_pyfunc_call(pyfuncitem: Any) -> bool | None:
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    asyncio.run(
        pyfuncitem.obj(
            **{name: pyfuncitem.funcargs[name] for name in pyfuncitem._fixtureinfo.argnames}
        )
    )
    return True
