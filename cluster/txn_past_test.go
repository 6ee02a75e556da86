// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a participant can look up a transaction's decision even after the transaction has
// finished. A participant with its own database needs this if that database fails over to an older
// copy. The transaction's ID can still be reused.
func TestTxnOf_RemembersFinishedTransactions(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1).Client()
		var last hawser.PreparedID
		attend(t, c, "a", client.Participant{
			Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) { last = req.Prepared; return nil, nil },
			Commit:  func(context.Context, hawser.TxnID, uint64) error { return nil },
		})
		for range 2 {
			if _, err := c.Transact(t.Context(), client.Txn{ID: "t", Participants: tasks("a"), Timeout: 2 * time.Second}); err != nil {
				t.Fatal(err)
			}
			awaitNoTxns(t, c)
			info, err := c.TxnOf(t.Context(), last)
			if err != nil || info.State != hawser.TxnCommitted || info.Participants[0].Epoch != last.Epoch || !info.Done {
				t.Errorf("%+v %v", info, err)
			}
		}
		for info, err := range c.Txns(t.Context()) {
			t.Errorf("what is over is listed: %+v %v", info, err)
		}
	})
}
