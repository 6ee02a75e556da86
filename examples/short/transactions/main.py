# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A wallet with the argument "alice" or "bob". With "move" it moves money between the two. No money
is lost, whichever process or node dies.
"""

import sys
import time
from uuid import uuid4

from hawserdb import Hawser, HawserError, TxnRequest, VoteNo


def vote(balance: int, request: TxnRequest) -> int:
    balance += int(request.json())
    if balance < 0:
        raise VoteNo("no funds")
    return balance


hawser, role = Hawser(), sys.argv[-1]
if role != "move":
    # A wallet only waits.
    hawser.run(f"short/{role}", lambda turn: turn.receive(), start=100, prepare=vote)
else:
    txn, moved, amount = uuid4().hex, 0, 1
    while True:
        time.sleep(0.1)
        try:
            hawser.transact({"short/alice": -amount, "short/bob": amount}, id=txn)
        except HawserError as error:
            # Repeat the id: it commits at most once while it is in the transaction log.
            print(error, file=sys.stderr)
            continue
        txn, moved, amount = uuid4().hex, moved + 1, -amount
        print("moved", moved)
