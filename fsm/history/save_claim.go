// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import "github.com/hawserdb/hawser/fsm/table"

// ReplacesClaimCall reports whether s does the work of a separate command that claims or releases the
// agent. Such a save must be sent on its own.
func (s *Save) ReplacesClaimCall() bool { return s.IfUnowned || !s.EndLease.IsZero() }

// checkLease validates the lease that the save ends, if there is one. It rejects the save unless
// that lease holds the agent's claim and nothing else.
func (s *Save) checkLease(c Histories, a *table.Agent) (refusal, err error) {
	if s.EndLease.IsZero() {
		return nil, nil
	}
	owner, err := c.Owner(a)
	if err != nil {
		return nil, err
	}
	lease, _, err := c.Lease(s.EndLease)
	if err != nil {
		return nil, err
	}
	if owner == nil || owner.Lease != s.EndLease || lease.Held != 1 {
		return table.Invalid("save", "a save can end only a lease that holds the agent's claim and nothing else"), nil
	}
	return nil, nil
}
