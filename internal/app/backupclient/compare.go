// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/snapshot"
)

// compare reads the unfinished import of a back from the cluster. It returns an error unless the
// result equals the items that were sent.
func (o Options) compare(ctx context.Context, conn Exporter, a *snapshot.Archive, sent *tally) error {
	ctx, timer := o.withStall(ctx)
	defer timer.Stop()
	progress := o.begin("comparing")
	defer progress.Clear()
	stored := newTally(a)
	err := conn.ExportAll(ctx, "", "", func(client.ExportStart) error { return nil }, func(items [][]byte) error {
		timer.Reset()
		for _, item := range items {
			if err := stored.add(item); err != nil {
				return err
			}
		}
		stored.show(progress, a)
		return nil
	}, client.OfImport(a.SHA256()), client.OnExportProgress(timer.Reset))
	if err != nil {
		return fmt.Errorf("read the restored data back: %w", stall.Wrap(ctx, err))
	}
	if differences := sent.differences(stored); len(differences) > 0 {
		return fmt.Errorf("the restored data differs from the archive: %s", strings.Join(differences, ", "))
	}
	return nil
}

// kind is a group of items that a tally compares.
type kind int

const (
	kindPolicies kind = iota
	kindFloors
	kindAgents
	kindVersions
	kindContents
	kindMessages
	kindEffects
	kindTransactions
	kindCuts
	kindLogItems
	kindStepCommits
	kindCount
)

var kindNames = [kindCount]string{
	"retention policies", "floors", "agents", "versions", "contents", "messages", "effects", "transactions", "cuts", "transaction logs",
	"step commits",
}

// tally summarizes the items of an archive. The order of agents and of work items does not affect it,
// because a purge and earlier releases may order them differently than an export does.
type tally struct {
	// counts holds the number of items of each kind, and sums the sum of their hashes.
	counts, sums [kindCount]uint64
	bytes        int64

	// agent and content are the hashes of the last Agent and Content item, to which later items belong.
	agent, content uint64
	// shared holds the shared segments so far, whose Segment items repeat. floors holds the version
	// number at which each namespace's new agents start.
	shared  map[uint64]bool
	floors  map[string]uint64
	encoded []byte
	// revision is that of the archive. logs holds the settings of each namespace's transaction log.
	revision uint64
	logs     map[string]snapshot.TxnLog

	// comparesFences is set if the archive records fences, and hasFences if the added items do.
	comparesFences, hasFences bool
	// lostFences counts the agents that are not fenced although the inference for older archives requires it.
	lostFences int
	claims     *claimScanner
}

func newTally(a *snapshot.Archive) *tally {
	t := &tally{shared: map[uint64]bool{}, floors: map[string]uint64{}, revision: uint64(a.Header().Revision), logs: map[string]snapshot.TxnLog{}}
	t.comparesFences = a.Header().Fences
	t.claims = newClaimScanner(func(e claimEvidence) {
		if t.hasFences && e.infersFence() && !e.Fenced {
			t.lostFences++
		}
	})
	return t
}

// add adds an encoded item. It omits the fields that a restore changes by design.
func (t *tally) add(encoded []byte) error {
	item, err := snapshot.ParseItem(encoded)
	if err != nil {
		return err
	}
	t.bytes += int64(len(encoded))
	if !t.comparesFences {
		t.claims.add(item)
	}
	switch item := item.(type) {
	case *snapshot.TxnLogMarker:
		t.hasFences = item.Fences
	case *snapshot.Policy:
		t.count(kindPolicies, 0, item)
	case *snapshot.Floor:
		t.count(kindFloors, 0, item)
		t.floors[item.Namespace] = item.Number
	case *snapshot.Agent:
		t.addAgent(item)
	case *snapshot.Version:
		t.count(kindVersions, t.agent, item)
	case *snapshot.Segment:
		t.addSegment(item)
	case *snapshot.Content:
		t.content = t.count(kindContents, 0, item)
	case *snapshot.Part:
		t.count(kindContents, t.content, item)
	case *snapshot.Inbox:
		if item.Last > 0 {
			t.count(kindMessages, 0, item)
		}
	case *snapshot.Message:
		t.count(kindMessages, 0, item)
	case *snapshot.Session:
		item.Deadline, item.Touched = 0, 0 // a restored session counts as used now
		t.count(kindMessages, 0, item)
	case *snapshot.Journal, *snapshot.Effect:
		t.count(kindEffects, 0, item)
	case *snapshot.Transaction:
		if item.State != hawser.TxnCommitted { // a restore aborts an undecided transaction
			item = &snapshot.Transaction{ID: item.ID, Digest: item.Digest, Repeat: item.Repeat}
		}
		t.count(kindTransactions, 0, item)
	case *snapshot.Cut, *snapshot.KeptInboxes, *snapshot.KeptMessage:
		t.count(kindCuts, 0, item)
	case *snapshot.StepCommit:
		t.count(kindStepCommits, 0, item)
	case *snapshot.TxnLog:
		t.logs[item.Namespace] = *item
	case *snapshot.TxnRollback:
		t.count(kindLogItems, 0, item)
	case *snapshot.Decision:
		if item.State != hawser.TxnAborted || item.DecidedAt <= t.revision { // the restore adds its own aborts
			t.count(kindLogItems, 0, item)
		}
	}
	return nil
}

func (t *tally) addAgent(a *snapshot.Agent) {
	a.Fenced = a.Fenced && t.comparesFences
	// An import marks an agent as deleted if it has messages or effects but was never saved. Such an
	// agent starts at its namespace's floor.
	if a.Live == 0 && a.Head == t.floors[a.ID.Namespace] && !a.Fenced {
		return
	}
	if a.Live == 0 {
		a.Deleted = 0
	}
	t.agent = t.count(kindAgents, 0, a)
}

func (t *tally) addSegment(s *snapshot.Segment) {
	if t.shared[s.ID] {
		return
	}
	if s.Shared {
		t.shared[s.ID] = true
	}
	s.Shared = false // the cluster need not store that a segment with one user was shared
	t.count(kindContents, 0, s)
}

// count adds an item that belongs to the item with the hash owner, and returns the item's hash.
func (t *tally) count(k kind, owner uint64, item snapshot.Item) uint64 {
	t.encoded = snapshot.AppendItem(binary.BigEndian.AppendUint64(t.encoded[:0], owner), item)
	sum := xxhash.Sum64(t.encoded)
	t.counts[k]++
	t.sums[k] += sum
	return sum
}

func (t *tally) show(p Progress, a *snapshot.Archive) {
	p.Show(int64(t.counts[kindAgents]), int64(a.Summary().Agents+a.Summary().Deleted), t.bytes) //nolint:gosec // a number of agents fits in an int64
}

// differences describes how the items in stored differ from those in t.
func (t *tally) differences(stored *tally) (found []string) {
	for k, name := range kindNames {
		if t.counts[k] != stored.counts[k] || t.sums[k] != stored.sums[k] {
			found = append(found, fmt.Sprintf("%s (%d items in the archive, %d in the cluster)", name, t.counts[k], stored.counts[k]))
		}
	}
	if stored.lostFences > 0 {
		found = append(found, fmt.Sprintf("fences (%d claimed agents accept writes without a claim)", stored.lostFences))
	}
	for _, namespace := range slices.Sorted(maps.Keys(t.logs)) {
		want, got := t.logs[namespace], stored.logs[namespace]
		want.Since = cmp.Or(want.Since, got.Since) // an abort by the restore may be the first entry
		if got != want {
			found = append(found, "the limits or the reach of the transaction log of namespace "+namespace)
		}
	}
	return found
}
