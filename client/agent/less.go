// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"strconv"

	"github.com/hawserdb/hawser/client"
)

// shedLoad lowers the agent limit of a process that its supervisor asked to shed load after it ran
// out of memory. Each request halves the process's share, and the other members run the remaining
// agents. If Max was not set, the new limit is soft: the process exceeds it when the other members
// have no capacity.
func (f *fleet[S]) doLess(ctx context.Context, lease *client.Lease) error {
	if f.level == 0 {
		return nil
	}
	_, agents, err := lease.ClaimAny(ctx, f.Prefix, 0)
	if err != nil {
		return err
	}
	seats, err := f.seats(ctx)
	if err != nil {
		return err
	}
	me := f.client.Instance()
	part := parts(agents, append(seats, seat{instance: me, limit: f.Max}))[me]
	f.yields = f.Max == 0
	f.Max, f.level = max(1, part>>f.level), 0
	f.Logger.Warn("pool: this process was told to do less", "prefix", f.Prefix, "agents", f.Max)
	return nil
}

// limitName formats a limit for the name of a member's lock. A soft limit gets a leading 0, which
// members of older releases parse as the same number.
func limitName(limit int, yields bool) string {
	if yields {
		return "0" + strconv.Itoa(limit)
	}
	return strconv.Itoa(limit)
}

func parseLimit(name string) (limit int, yields bool, err error) {
	limit, err = strconv.Atoi(name)
	return limit, len(name) > 1 && name[0] == '0', err
}
