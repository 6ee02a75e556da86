# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Transactions on which the owners of agents vote, for initiators and participants."""

from ._agents.prepare import TxnRequest
from ._agents.transact import Committed, TxnInfo, TxnParticipant
from ._base.public import publish

__all__ = ["Committed", "TxnInfo", "TxnParticipant", "TxnRequest"]

publish(__name__, "_agents.transact", "_agents.prepare", "_agents.votes")
