# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

import aged

from hawserdb import Hawser


def test_the_switch_decides_the_first_numbers(hawser):
    with Hawser(hawser.url, namespace=aged.namespace(), timeout=120) as db:
        with db.agent("new").claim(ttl=600) as own:
            first = own.save({})
            assert own.hold._epoch == aged.epoch(1)
        assert first.number == aged.version(1)
        assert db.agent("new").send("hello") == aged.message(1)


def test_an_inherited_epoch_counts_no_owners(hawser):
    """The hang limit would otherwise double for each of them."""
    with Hawser(hawser.url, namespace=aged.namespace(), timeout=120) as db:
        for epoch in (1, 3):
            with db.agent("new").claim(ttl=600) as own:
                assert own.hold._epochs() == (epoch, 0)
