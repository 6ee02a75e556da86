// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Longlog prints an archive with a transaction log of 100,000 entries, for the console's tests. Real
// transactions would take several minutes.
//
// The entry old-N is decided N seconds after the first one, between the agents old/N%1000 and
// old/bank. Every 10,000th entry is an abort.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

const entries = 100_000

func main() {
	if err := run(); err != nil {
		log.Fatal(err) //nolint:forbidigo // this is a program
	}
}

func run() error {
	now := time.Now().Truncate(time.Second)
	first := now.Add(-entries * time.Second)
	w, err := snapshot.NewWriter(os.Stdout, snapshot.Header{
		ClusterID: [16]byte{1}, Generation: 1, Revision: 2 * entries, CreatedAt: now, Work: true, TxnLog: true,
	})
	if err != nil {
		return err
	}
	if err := w.Append(&snapshot.TxnLogMarker{}); err != nil {
		return err
	}
	settings := &snapshot.TxnLog{Namespace: hawser.DefaultNamespace, Keep: int64(7 * 24 * time.Hour), MaxBytes: 1 << 30, Since: first.UnixNano()}
	if err := w.Append(settings); err != nil {
		return err
	}
	for n := range uint64(entries) {
		if err := w.Append(decision(n, first.Add(time.Duration(n)*time.Second).UnixNano())); err != nil {
			return err
		}
	}
	return w.Close()
}

func decision(n uint64, at int64) *snapshot.Decision {
	t := snapshot.Transaction{
		ID: hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: fmt.Sprint("old-", n)}, State: hawser.TxnCommitted,
		Begun: at, Decided: at, Deadline: at + 1, BegunAt: 2*n + 1, DecidedAt: 2*n + 2,
	}
	participant := snapshot.Participant{Vote: hawser.VoteYes, Acknowledged: true, Digest: hawser.Hash{1}, Version: n + 1}
	if n%10_000 == 0 {
		t.State, t.Reason = hawser.TxnAborted, "the order was cancelled"
		participant = snapshot.Participant{Acknowledged: true}
	}
	for _, name := range []string{fmt.Sprint("old/", n%1000), "old/bank"} {
		participant.Name = name
		t.Participants = append(t.Participants, participant)
	}
	return &snapshot.Decision{Transaction: t}
}
