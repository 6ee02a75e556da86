# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a pause of a busy machine from ending the leases of a test."""

from __future__ import annotations

from typing import Any

import pytest

from hawserdb import Hawser
from hawserdb._leases import hold, takeover

LONG_TTL = 120
EXPIRING_TTL = 6  # for tests of the expiry itself, which wait for it


@pytest.fixture
def long_leases(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace this process's default TTL with LONG_TTL.

    Renewals stay as frequent as by default, because they carry the health reports.
    """
    checked = hold.checked_ttl
    monkeypatch.setattr(
        hold, "checked_ttl", lambda ttl: checked(LONG_TTL if ttl == hold.TTL else ttl)
    )
    monkeypatch.setattr(hold, "RENEW_FRACTION", hold.RENEW_FRACTION * hold.TTL / LONG_TTL)
    monkeypatch.setattr(takeover, "TIMEOUT", LONG_TTL)


def holders(hawser: Hawser, agent: str) -> list[dict[str, Any]]:
    """Return the holder of the agent's claim, or an empty list."""
    return hawser.call("GET", f"claims/{agent}").json()["holders"]


def end_lease(hawser: Hawser, lease: str) -> None:
    """End a lease in the cluster, in place of its expiry."""
    hawser._transport.call("DELETE", f"leases/{lease}")
