# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The boundary of the reference's doubt: a possibly lost start excuses only its own key's rate."""

import types

import pytest

from model.limits.program import Limit
from model.limits.reference import Host, Reference


def two_workers(limit):
    reference = Reference([{"name": "job", "limit": "x", "body": []}])
    for name in ("first", "second"):
        process = types.SimpleNamespace(was_signalled=False, is_alive=True, is_paused=False)
        reference.hosts.append(Host(name, process, {"x": limit}, threads=4))
    reference.in_force = [{"x": limit}]
    return reference


def cancel_a_run(reference):
    reference.cancel(reference.add("a0", "job", "a"))


def let_a_call_lapse(reference):
    reference.admit(reference.add("a0", "job", "a"), 0, reference.hosts[0])
    reference.interrupt(reference.hosts[:1])
    reference.advance(1)  # the start of the call itself no longer counts


@pytest.mark.parametrize("fault", [cancel_a_run, let_a_call_lapse])
def test_a_doubt_excuses_only_its_own_tenant(fault):
    reference = two_workers(Limit(hours=1, keyed=True))
    fault(reference)
    reference.add("a1", "job", "a")
    assert reference.stalled() is None
    reference.add("b0", "job", "b")
    assert "run b0 has not reached step 0" in str(reference.stalled())


def test_a_doubt_lasts_for_one_interval_of_the_rate():
    reference = two_workers(Limit(hours=2, keyed=True))
    cancel_a_run(reference)
    reference.add("a1", "job", "a")
    reference.advance(1)
    assert reference.stalled() is None
    reference.advance(1)
    assert "run a1 has not reached step 0" in str(reference.stalled())
