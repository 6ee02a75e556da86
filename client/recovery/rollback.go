// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Refused is the set of states that an agent's program has rejected. The zero value is an empty
// set. It is safe for concurrent use.
type Refused struct {
	mu     sync.Mutex
	states map[hawser.Hash]bool
}

// RollBack adds the agent's newest state to the set, and rolls the agent back to the newest
// readable version whose state is not in the set. A version that an earlier rollback created has
// the same state as its source. opts apply to the rollback, for example [client.WithFence]. The
// error matches hawser.ErrCorrupt if there is no such version, and hawser.ErrConflict if another
// writer saved concurrently.
func (r *Refused) RollBack(ctx context.Context, a *client.Agent, opts ...client.WriteOption) error {
	var newest uint64
	var refused map[hawser.Hash]bool
	for v, err := range a.Versions(ctx) {
		if err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
		if newest == 0 {
			newest, refused = v.Number, r.add(v.SHA256)
		}
		if refused[v.SHA256] || v.State != hawser.VersionLive {
			continue
		}
		_, err := a.Restore(ctx, client.AtVersion(v.Number))
		switch {
		case errors.Is(err, hawser.ErrCorrupt), errors.Is(err, hawser.ErrVersionGone):
			continue
		case err != nil:
			return fmt.Errorf("roll back to version %d: %w", v.Number, err)
		}
		_, err = a.Rollback(ctx, v.Number, append([]client.WriteOption{client.ExpectVersion(newest)}, opts...)...)
		return err
	}
	return &hawser.Error{
		Code: hawser.CodeCorrupt, Op: "roll back", Key: a.ID().String(), Msg: "every version of the agent is unreadable or was rejected by its program",
	}
}

// add adds the hash of a rejected state to the set, and returns a copy of the set.
func (r *Refused) add(state hawser.Hash) map[hawser.Hash]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.states == nil {
		r.states = map[hawser.Hash]bool{}
	}
	r.states[state] = true
	return maps.Clone(r.states)
}

// forget empties the set of rejected states. It is called once the supervised program has saved
// again.
func (r *Refused) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.states = nil
}
