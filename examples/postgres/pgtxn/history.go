// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtxn

import (
	"context"
	"errors"
	"iter"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// maxVersions limits the number of an agent's versions that are searched for a transaction.
const maxVersions = 10_000

// asking returns a function that looks up a transaction's state. The cluster may have dropped the
// transaction's record, because the record is old or an older build removed it. The function then
// searches for the version that the transaction created.
func asking(c *client.Client, o owner) func(context.Context, hawser.PreparedID) (hawser.TxnInfo, error) {
	return func(ctx context.Context, id hawser.PreparedID) (hawser.TxnInfo, error) {
		t, unknown := c.TxnOf(ctx, id)
		if !errors.Is(unknown, hawser.ErrNotFound) {
			return t, unknown
		}
		made, err := madeBy(id, c.Agent(o.agent.Name).Versions(ctx, client.Limit(maxVersions)))
		switch {
		case errors.Is(err, hawser.ErrNotFound) || err == nil && made == 0: // the agent does not exist, or none of its versions came from this vote
			return t, unknown
		case err != nil:
			return t, err
		}
		voted := hawser.TxnParticipant{Agent: o.agent, Vote: hawser.VoteYes, Epoch: id.Epoch, Version: made}
		return hawser.TxnInfo{State: hawser.TxnCommitted, Participants: []hawser.TxnParticipant{voted}}, nil
	}
}

// madeBy searches an agent's versions, newest first, for the version that a vote created. It
// returns 0 if there is none.
func madeBy(id hawser.PreparedID, versions iter.Seq2[hawser.Version, error]) (uint64, error) {
	for v, err := range versions {
		switch {
		case err != nil:
			return 0, err
		case v.Txn == id.Txn && v.Epoch == id.Epoch:
			return v.Number, nil
		case v.Epoch != 0 && v.Epoch < id.Epoch:
			return 0, nil // all remaining versions are older than the vote
		}
	}
	return 0, nil
}
