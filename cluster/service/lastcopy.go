// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
)

// LastCopy is all the data that a node has, for recovery when the node may hold the cluster's last
// copy.
type LastCopy struct {
	// View shows the state with the whole log applied. The caller closes it, and then calls
	// Close.
	View *fsm.View
	// Last is the last entry in View, and Committed is the newest entry that the node knows to be
	// committed.
	Committed, Last uint64
	Close           func() error
}

// exportView returns the state to export. The caller must call end.
func (s *Service) exportView(ctx context.Context, o *hawserv1.ReadOptions) (b *Backend, from LastCopy, end func(), err error) {
	if o.GetConsistency() != hawserv1.Consistency_CONSISTENCY_LAST_COPY {
		b, view, err := s.view(ctx, o)
		return b, LastCopy{View: view}, func() { closeView(view) }, err
	}
	if b, err = s.open(); err == nil {
		from, err = b.LastCopy(ctx)
	}
	if err != nil {
		return nil, LastCopy{}, nil, notExecutedError(err)
	}
	end = func() {
		closeView(from.View)
		_ = from.Close() // leftover files are removed at the next start
	}
	switch info := from.View.Info(); {
	case info.Generation == 0:
		err = errNoState()
	case info.Importing:
		err = errImporting()
	}
	if err != nil {
		end()
	}
	return b, from, end, err
}
