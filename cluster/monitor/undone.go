// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// PartlyUndone is the name of the condition for commits that are undone for only some participants.
const PartlyUndone = "txn-partly-undone"

const (
	// The pause between two searches is undonePauseFactor times the time that a search takes, within
	// these bounds.
	undonePauseFactor = 100
	minUndonePause    = 5 * time.Second
	maxUndonePause    = 10 * time.Minute
	// maxUndoneNamed is the number of commits after which a search stops.
	maxUndoneNamed = 5
)

func partlyUndone(s *Snapshot) []condition.Finding {
	if len(s.PartlyUndone) == 0 {
		return nil
	}
	var names []string
	for _, id := range s.PartlyUndone {
		names = append(names, fmt.Sprintf("%q in namespace %q", id.ID, id.Namespace))
	}
	return []condition.Finding{{Text: "rollbacks have undone transactions for only some participants, such as " + strings.Join(names, ", ")}}
}

// Undone searches the transaction logs for commits that are partly undone and not acknowledged. The zero
// value is ready to use.
type Undone struct {
	found atomic.Pointer[[]hawser.TxnID]
}

// Found returns the first commits of the latest search, or nil while the node does not lead. The caller
// must not modify them.
func (u *Undone) Found() []hawser.TxnID {
	if found := u.found.Load(); found != nil {
		return *found
	}
	return nil
}

// Run is the [leader.Job] that repeats the search.
func (u *Undone) Run(ctx context.Context, t leader.Term) {
	defer u.found.Store(nil)
	var due time.Time
	search := func(hasJumped bool) {
		start := time.Now()
		if !hasJumped && start.Before(due) {
			return
		}
		found, err := searchUndone(ctx, t)
		due = start.Add(min(undonePauseFactor*time.Since(start), maxUndonePause))
		if err != nil {
			t.Logger.WarnContext(ctx, "failed to search for partly undone transactions", "error", err)
			return
		}
		u.found.Store(&found)
	}
	search(false) // a new leader continues the alert at once
	t.Every(ctx, minUndonePause, search)
}

func searchUndone(ctx context.Context, t leader.Term) (found []hawser.TxnID, err error) {
	v, err := t.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	if v.Info().Importing {
		return nil, nil
	}
	namespaces, err := txnlog.WithRollbacks(v.Tx())
	if err != nil {
		return nil, err
	}
	wantsMore := func() bool { return len(found) < maxUndoneNamed && ctx.Err() == nil }
	for _, namespace := range namespaces {
		err := v.Txns().ScanUndone(namespace, txnlog.Cursor{}, true, func(_ txnlog.Cursor, commit *hawser.TxnInfo) bool {
			if commit != nil {
				found = append(found, commit.ID)
			}
			return wantsMore()
		})
		if err != nil || !wantsMore() {
			return found, err
		}
	}
	return found, nil
}
