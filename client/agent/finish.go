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

// begin records the agent's head version when this process starts to run it. If a later version
// marks the agent as finished, this process finishes too. begin runs before the process waits for
// the claim, and retries while the store is unavailable.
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
			async.Sleep(ctx, pause) // if ctx ends, the next Show returns its error
		}
	}
	return nil
}

// isFinished reports whether the newest version means that this process has no step to run.
func (r *runner[S]) isFinished(newest hawser.Version) bool {
	return client.Finished(newest) && (r.cfg.Once || r.isLater(newest))
}
