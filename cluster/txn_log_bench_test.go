// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/txn"
)

// BenchmarkTxnLookup calls Client.Txn with random ids. It alternates between a node whose log has a
// thousand entries and one whose log has a million.
func BenchmarkTxnLookup(b *testing.B) {
	sizes := [...]int{1000, 1_000_000}
	var nodes [len(sizes)]*hawsertest.Cluster
	for i, entries := range sizes {
		nodes[i] = hawsertest.StartCluster(b, 1)
		nodes[i].Stop(0)
		fillTxnLog(b, filepath.Join(nodes[i].Config(0).DataDir, "state"), entries)
		nodes[i].Restart(0)
	}
	status, err := nodes[1].Client().TxnLogStatus(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	var spent [len(sizes)]time.Duration
	for b.Loop() {
		for i, entries := range sizes {
			start := time.Now()
			if _, err := nodes[i].Client().Txn(b.Context(), fmt.Sprint("order-", rng.IntN(entries))); err != nil {
				b.Fatal(err)
			}
			spent[i] += time.Since(start)
		}
	}
	b.ReportMetric(float64(spent[1])/float64(spent[0]), "million/thousand")
	b.ReportMetric(float64(status.Bytes)/float64(status.Entries), "bytes/entry")
}

// fillTxnLog writes entries into the store of a stopped node. Real transactions would take half an hour.
func fillTxnLog(b *testing.B, dir string, entries int) {
	b.Helper()
	const batchSize = 500
	_, db, err := engine.OpenStoreDir(dir, engine.Options{})
	if err != nil {
		b.Fatal(err)
	}
	hashes := rand.NewChaCha8([32]byte{})
	for first := 0; first < entries; first += batchSize {
		batch, now := db.NewBatch(), time.Now().UnixNano()
		tx := table.NewTx(db, table.NewRowCache(1), batch, table.State{Level: table.Level7, Time: now})
		log, err := txnlog.Open(tx, hawser.DefaultNamespace)
		for n := first; n < first+batchSize && err == nil; n++ {
			log.Append(sampleCommit(uint64(n), now, hashes))
		}
		if err = errors.Join(err, tx.Finish(), batch.Commit()); err != nil {
			b.Fatal(err)
		}
	}
	if err := errors.Join(db.Flush(), db.Close()); err != nil {
		b.Fatal(err)
	}
}

func sampleCommit(n uint64, now int64, hashes *rand.ChaCha8) table.TxnRecord {
	hash := func() (h hawser.Hash) {
		_, _ = hashes.Read(h[:])
		return h
	}
	t := table.TxnRecord{
		ID: hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: fmt.Sprint("order-", n)}, State: hawser.TxnCommitted, Begun: now, Decided: now, Deadline: now + 1,
		Digest: hash(), BegunRev: 3*n + 1, DecidedRev: 3*n + 3, Versions: []uint64{n + 1, n + 1}, Repeat: table.TxnRepeat{Content: hash(), Once: true},
	}
	for i := range uint64(2) {
		agent := hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: fmt.Sprint("account-", (n+i)%1000)}
		t.Participants = append(t.Participants, txn.Participant{Agent: agent, Vote: hawser.VoteYes, Digest: hash()})
	}
	return t
}
