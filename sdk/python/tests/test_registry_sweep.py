# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deletion of the records that killed instances leave in the registry."""

import contextlib

from hawserdb import Hawser
from hawserdb._agents import registry
from model.node import TIMEOUT, Node

HOUR = 3600


def test_records_expire_by_the_clusters_clock_after_the_pause(tmp_path):
    with contextlib.closing(Node(tmp_path)) as node, Hawser(node.url, timeout=TIMEOUT) as db:

        def sweep():
            registry.Registration(db, "search", "a:80", {}, None, None, 10)._sweep()
            return [info.name for info in db.agents("search") if info.version]

        db.agent("search/old").save({}, schema=registry.SCHEMA)
        node.advance(25 * HOUR)
        db.agent("search/young").save({}, schema=registry.SCHEMA)
        node.restore(node.backup())
        assert sweep() == ["search/old", "search/young"]
        node.cli("retention", "resume")
        assert sweep() == ["search/young"]
