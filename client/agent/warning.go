// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/client/internal/link"
)

// hazard describes a way in which a step and a transaction may lose each other's work. A correct step
// can look the same, so a hazard causes only a warning.
type hazard struct{ problem, remedy string }

var (
	staleCache = hazard{
		"a field that JSON omits has kept its value across a commit, so a cache in it may be stale",
		"keep caches and other unsaved data outside the state, and compute them again after a wait",
	}
	skippedCommit = hazard{
		"a repeated step did not reach a transaction that its earlier attempt committed",
		`the commit remains; see "Pay from a step" in the manual`,
	}
	skippedUnknown = hazard{
		"a repeated step did not reach a transaction that its earlier attempt may have committed",
		`look it up with "hawser txn show", and see "Pay from a step" in the manual`,
	}
)

// warnOfBlockedVotes logs that a question keeps the agent from voting, if the agent votes and its step is
// not in [Turn.Wait]. It logs once per client, because the agents of a fleet share their step.
func (t *ownership[S]) warnOfBlockedVotes(asked string) {
	if t.cfg.Participant.Prepare == nil || !t.lock.heldBy(stepHolder) {
		return
	}
	link.Of(t.client).OnceForBlockedVotes(func() {
		t.cfg.Logger.Warn("agent: a step asks outside of Turn.Wait, so the agent cannot vote until the answer arrives, and its transactions may time out; "+
			"call Ask inside t.Wait", "agent", t.cfg.Name, "asked", asked)
	})
}

// maxWarnedPaths limits the paths for which an agent reports one hazard.
const maxWarnedPaths = 100

// warn logs a hazard, and adds it to the agent's health. It reports each path once. path is empty for a
// hazard that concerns no part of the state. With a path, the caller must hold the state lock.
func (r *runner[S]) warn(h hazard, path, txn string) {
	subject := "transaction " + txn
	attrs := []any{"agent", r.cfg.Name, "txn", txn}
	if path != "" {
		if slices.Contains(r.warned[h], path) || len(r.warned[h]) == maxWarnedPaths {
			return
		}
		if r.warned == nil {
			r.warned = map[hazard][]string{}
		}
		r.warned[h] = append(r.warned[h], path)
		subject += fmt.Sprintf(", field %q", path)
		attrs = append(attrs, "field", path)
	}
	r.cfg.Logger.Warn("agent: "+h.problem+"; "+h.remedy, attrs...) //nolint:sloglint // the message comes from a small fixed set
	r.tracker.addWarning(fmt.Sprintf("%s (%s)", h.problem, subject))
}
