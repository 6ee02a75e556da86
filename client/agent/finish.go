// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// begin notes where the agent stood when this process began to run it: an end that comes
// later is this process's end, too. It is called before the process waits for the agent,
// and goes on for as long as the store is away.
func (r *runner[S]) begin(ctx context.Context) error {
	for pause := firstPause; r.isLater == nil; pause = min(2*pause, maxPause) {
		a, err := r.client.Agent(r.cfg.Name).Show(ctx)
		switch {
		case err == nil, errors.Is(err, hawser.ErrNotFound):
			r.isLater = func(v hawser.Version) bool { return v.Number > a.Head }
		case ctx.Err() != nil || !transient.Is(err) || isReplaced(err):
			return err
		default:
			if pause == firstPause || pause == maxPause {
				r.cfg.Logger.Warn("agent: waiting for the cluster", "agent", r.cfg.Name, "error", err)
			}
			async.Sleep(ctx, pause) // then Show says so
		}
	}
	return nil
}

// isFinished reports whether the newest version leaves this process nothing to do.
func (r *runner[S]) isFinished(newest hawser.Version) bool {
	return client.Finished(newest) && (r.cfg.Once || r.isLater(newest))
}
