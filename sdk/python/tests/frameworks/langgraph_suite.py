# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A pytest plugin that replaces LangGraph's conftest.py.

It selects the tests that use a checkpointer or a store.
"""

import itertools
import uuid

import pytest
from langgraph.cache.memory import InMemoryCache

from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver, HawserStore

FIXTURES = {"sync_checkpointer", "async_checkpointer", "sync_store", "async_store"}
new_id = uuid.uuid4  # some tests replace uuid4 with a fixed sequence


def pytest_collection_modifyitems(config, items):
    config.hook.pytest_deselected(
        items=[item for item in items if not FIXTURES & set(item.fixturenames)]
    )
    items[:] = [item for item in items if FIXTURES & set(item.fixturenames)]


@pytest.fixture(scope="session")
def client():
    with Hawser() as hawser:
        yield hawser


@pytest.fixture
def sync_checkpointer(client):
    return HawserSaver(client, prefix=f"threads-{new_id().hex}")


@pytest.fixture
def async_checkpointer(client):
    return HawserSaver(client, prefix=f"threads-{new_id().hex}")


@pytest.fixture
def sync_store(client):
    return HawserStore(client, prefix=f"store-{new_id().hex}")


@pytest.fixture
def async_store(client):
    return HawserStore(client, prefix=f"store-{new_id().hex}")


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture(params=["sync", "async", "exit"])
def durability(request):
    return request.param


@pytest.fixture
def deterministic_uuids(mocker):
    return mocker.patch(
        "uuid.uuid4", side_effect=(uuid.UUID(int=n, version=4) for n in itertools.count())
    )


@pytest.fixture
def cache():
    return InMemoryCache()
