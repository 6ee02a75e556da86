// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// CutsWarning is the format of the warning of an erasure. It takes the result of [CutsWithMessagesFrom].
const CutsWarning = `these cuts may keep messages that the purged agents have sent, and a rollback delivers them again: %s; remove them with "hawser cut delete"`

// examineTimeout limits the reads that rule cuts out, so that they cannot prevent an erasure. The remaining
// cuts are named.
const examineTimeout = 3 * time.Second

// CutsWithMessagesFrom returns the cuts that may keep messages from the named agents. Call it before
// their purge. It returns no cuts if the caller may not list them.
func CutsWithMessagesFrom(ctx context.Context, c *client.Client, senders []string) (names []string, _ error) {
	examineCtx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	earliest := sync.OnceValue(func() time.Time {
		first := time.UnixMilli(never)
		for _, name := range senders {
			if at := firstSend(examineCtx, c, name); at.Before(first) {
				first = at
			}
		}
		return first
	})
	for cut, err := range c.Cuts(ctx, client.Limit(0)) {
		if isUnreadable(err) {
			break
		}
		if err != nil {
			return nil, err
		}
		if cut.CreatedAt.Before(earliest()) {
			continue
		}
		if mayKeepMessages(examineCtx, c, cut, senders) {
			names = append(names, cut.Name.Name)
		}
	}
	return names, nil
}

// firstSend returns a time before which an agent has sent no message. It is zero if the history is incomplete.
func firstSend(ctx context.Context, c *client.Client, name string) time.Time {
	agent := c.Agent(name)
	first := time.UnixMilli(never)
	isFound := false
	for _, versions := range []iter.Seq2[hawser.Version, error]{agent.Versions(ctx, client.Limit(maxListed)), agent.DeletedVersions(ctx, client.Limit(maxListed))} {
		var newer hawser.Version
		for v, err := range versions {
			if isUnreadable(err) {
				break
			}
			isImported := v.CreatedAt.Unix() < int64(c.Generation())
			if err != nil || isImported || v.Number < newer.Parent {
				return time.Time{}
			}
			if v.MovedMessages || newer.Epoch != 0 || v.Epoch != 0 { // an owner can ask without a save
				first = v.CreatedAt
			}
			newer, isFound = v, true
		}
		if newer.Parent != 0 {
			return time.Time{}
		}
	}
	if !isFound {
		return time.Time{}
	}
	return first
}

// mayKeepMessages reports whether another agent of a cut has consumed any kept message, or still has one
// from the senders. No call shows the sender of a consumed message.
func mayKeepMessages(ctx context.Context, c *client.Client, cut hawser.Cut, senders []string) bool {
	plan, err := c.RollbackTo(ctx, cut.Name.Name, client.DryRun(), client.LeaveOut())
	if err != nil {
		return true
	}
	for _, a := range plan.Agents {
		if slices.Contains(senders, a.Agent.Name) {
			continue
		}
		if a.Returned > 0 {
			return true
		}
		for m, err := range c.Agent(a.Agent.Name).Messages(ctx, client.Limit(0)) {
			if errors.Is(err, hawser.ErrNotFound) || m.SentAt.After(cut.CreatedAt) {
				break
			}
			if err != nil || slices.Contains(senders, m.From.Agent.Name) {
				return true
			}
		}
	}
	return false
}
