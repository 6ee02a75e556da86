// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"regexp"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Growth describes a version that is about to be added to an agent.
type Growth struct {
	Agent *table.Agent
	// Bytes is the version's stored size.
	Bytes uint64
	// UsesReserve is set for a version that removes data from a state.
	UsesReserve bool
}

// The reserve of a limit is as large as the limit, and at least this large. It is part of [table.Level7].
const (
	minReserveVersions = 10_000
	minReserveBytes    = 64 << 20
)

// exceeds reports whether the usage with g is above a limit, where 0 is no limit.
func (g Growth) exceeds(usage, limit, minReserve uint64) bool {
	if limit == 0 || usage <= limit {
		return false
	}
	return !g.UsesReserve || usage-limit > max(limit, minReserve)
}

// Check rejects versions that together would exceed a limit of their namespace. It reads nothing if
// no namespace has a storage limit.
func Check(tx *table.Tx, op string, versions ...Growth) (refusal, err error) {
	if tx.State.Counts == 0 {
		return nil, nil
	}
	for i, v := range versions {
		u, err := table.Usages.Get(tx, v.Agent.ID.Namespace)
		if err != nil {
			return nil, err
		}
		if !u.Exists() || !u.Complete || u.Count != tx.State.Counts {
			continue
		}
		used, err := usedBytes(tx, u)
		if err != nil {
			return nil, err
		}
		agents, bytes, count := u.Agents, used, u.Versions
		for _, v := range versions[:i+1] {
			if v.Agent.ID.Namespace != u.Namespace {
				continue
			}
			if v.Agent.Live == 0 {
				agents++
			}
			bytes += v.Bytes
			count++
		}
		switch {
		case u.Limits.Agents != 0 && v.Agent.Live == 0 && agents > u.Limits.Agents:
			return quotaError(op, v.Agent.ID, u.Agents, u.Limits.Agents, "agents"), nil
		case v.exceeds(count, u.Limits.Versions, minReserveVersions):
			return quotaError(op, v.Agent.ID, u.Versions, u.Limits.Versions, "versions"), nil
		case v.Bytes > 0 && v.exceeds(bytes, u.Limits.Bytes, minReserveBytes):
			return quotaError(op, v.Agent.ID, used, u.Limits.Bytes, "bytes"), nil
		}
	}
	return nil, nil
}

// usedBytes returns the size of the versions and output streams of a namespace.
func usedBytes(tx *table.Tx, u *table.Usage) (uint64, error) {
	streamed, err := tx.StreamBytes(u.Namespace)
	return u.Bytes + streamed, err
}

// CheckStream rejects an append of the given size to an agent's stream if the namespace would then
// exceed its storage limit.
func CheckStream(tx *table.Tx, op string, id hawser.AgentID, bytes uint64) (refusal, err error) {
	if tx.State.Counts == 0 {
		return nil, nil
	}
	u, err := table.Usages.Get(tx, id.Namespace)
	if err != nil || !u.Exists() || !u.Complete || u.Count != tx.State.Counts || u.Limits.Bytes == 0 {
		return nil, err
	}
	used, err := usedBytes(tx, u)
	if err != nil || used+bytes <= u.Limits.Bytes {
		return nil, err
	}
	return quotaError(op, id, used, u.Limits.Bytes, "bytes"), nil
}

// CheckJournal rejects a new effect if the size of the namespace's versions plus the argument bytes
// exceeds the namespace's storage limit. bytes is the part of the agent's journal that counts
// toward the quota, which is its size above the free allowance.
func CheckJournal(tx *table.Tx, op string, a *table.Agent, bytes uint64) (refusal, err error) {
	if tx.State.Counts == 0 || bytes == 0 {
		return nil, nil
	}
	u, err := table.Usages.Get(tx, a.ID.Namespace)
	if err != nil || !u.Exists() || !u.Complete || u.Count != tx.State.Counts || u.Limits.Bytes == 0 || u.Bytes+bytes <= u.Limits.Bytes {
		return nil, err
	}
	return journalFull(op, a, u.Bytes, bytes, u.Limits.Bytes), nil
}

func journalFull(op string, a *table.Agent, has, adds, limit uint64) error {
	return hawser.Errorf(hawser.CodeStorageFull, op, a.ID.String(),
		"namespace %q has %d bytes of versions and this journal adds %d, which is more than the %d that it may have; "+
			"raise the limit (hawser limits set), or forget old effects (hawser effect forget AGENT --through VERSION)", a.ID.Namespace, has, adds, limit)
}

func quotaError(op string, id hawser.AgentID, has, limit uint64, what string) error {
	return hawser.Errorf(hawser.CodeStorageFull, op, id.String(),
		"namespace %q has %d %s of the %d that it may have; try again once some are removed, or raise the limit (hawser limits set)", id.Namespace, has, what, limit)
}

// counts matches the usage figures in the message of a quota error.
var counts = regexp.MustCompile(`^(namespace "[^"]*") has \d+ (\w+) of [^;]* that it may have`)

// WithoutCounts removes the namespace's usage from the message of a quota error, because the usage
// reveals information about other users' agents. It returns any other message unchanged.
func WithoutCounts(msg string) string {
	return counts.ReplaceAllString(msg, "$1 has reached its limit of $2")
}
