// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// maxStepCommits limits the transactions that are remembered for one step.
const maxStepCommits = 1000

// stepCommits finds the transactions that a step has committed, and that its repeat does not reach. It
// ignores transactions without an id, because a correct repeat must skip those.
type stepCommits struct {
	mu sync.Mutex
	// unsaved holds the ids that the running attempt has committed since its last save. expected holds
	// those of earlier attempts that it has not reached. The values are the warnings for skipping them.
	unsaved, expected map[string]hazard
	// claim is the claim of the latest attempt, or nil.
	claim *client.Claim
}

// resume records that the steps continue from a saved version.
func (c *stepCommits) resume(claim *client.Claim, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isRepeat := c.claim == claim || (c.claim != nil && c.claim.Agent().Head() == version)
	if isRepeat {
		maps.Copy(c.expected, c.unsaved)
	} else { // another owner may have completed the step
		c.expected = map[string]hazard{}
	}
	c.unsaved = map[string]hazard{}
	c.claim = claim
}

// record records the result of a transaction of the running attempt.
func (c *stepCommits) record(id string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier, isExpected := c.expected[id]
	delete(c.expected, id)
	_, isUnknown := errors.AsType[*hawser.UnknownTxnError](err)
	switch {
	case errors.Is(err, hawser.ErrTxnAborted):
		delete(c.unsaved, id)
	case len(c.unsaved)+len(c.expected) >= maxStepCommits:
	case err == nil:
		c.unsaved[id] = skippedCommit
	case isExpected:
		c.unsaved[id] = earlier
	case isUnknown:
		c.unsaved[id] = skippedUnknown
	}
}

// saved records that a repeat would start after the transactions of the running attempt.
func (c *stepCommits) saved() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.unsaved)
}

// takeSkipped returns and forgets the transactions that the attempt has not reached.
func (c *stepCommits) takeSkipped() map[string]hazard {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.expected) == 0 {
		return nil
	}
	skipped := c.expected
	c.expected = map[string]hazard{}
	return skipped
}

// warnOfSkipped reports the transactions that a step's last attempt has not reached.
func (r *runner[S]) warnOfSkipped() {
	skipped := r.commits.takeSkipped()
	for _, id := range slices.Sorted(maps.Keys(skipped)) {
		r.warn(skipped[id], "", id)
	}
}
