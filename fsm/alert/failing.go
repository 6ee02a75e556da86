// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// A served agent is listed as failing after minStepFailures consecutive failures, and raises a
	// signal after signalStepFailures. With the workers' backoff, that takes about half a minute.
	minStepFailures, signalStepFailures = 3, 7
	// minRunFailures is both limits for a durable run. It takes about 13 minutes, which exceeds the
	// time for which workers leave a run to other workers during a deploy.
	minRunFailures = 25
)

// FailureText describes an agent that its workers keep retrying without success, and reports whether
// the failures need a signal. The text is empty for any other agent. head is the agent's newest
// version.
func FailureText(tx *table.Tx, a *table.Agent, head *table.VersionRecord) (text string, needsSignal bool, err error) {
	failures, err := queue.Index{Tx: tx}.Failures(a, head)
	if err != nil {
		return "", false, err
	}
	voteFailures, err := queue.Index{Tx: tx}.VoteFailures(a)
	switch isRun := strings.HasPrefix(a.ID.Name, Runs); {
	case voteFailures >= minStepFailures && voteFailures > failures:
		return "it repeatedly fails to vote, commit or roll back; the workers' logs give the reason", voteFailures >= signalStepFailures, err
	case isRun && failures >= minRunFailures:
		return "workers keep returning it to its queue; their logs give the reason", true, err
	case !isRun && failures >= minStepFailures:
		return "its step repeatedly fails or leaves a message unread; the workers' logs give the reason", failures >= signalStepFailures, err
	}
	return "", false, err
}

// failing adds a signal for an agent that its workers keep retrying without success.
func (f *finder) failing(head *table.VersionRecord, owner *claim.Holder) error {
	if CrashText(head) != "" { // crashing adds the signal for this agent
		return nil
	}
	text, needsSignal, err := FailureText(f.claims.Tx, f.agent, head)
	switch open := f.open(Crashing); {
	case open != nil && (needsSignal || owner != nil && head.Labels[hawser.LabelRetries] != ""): // an attempt that has saved may still fail
		f.Due = append(f.Due, *open)
	case needsSignal:
		f.add(Crashing, head.Number, text)
	default:
		return err
	}
	f.recheckAt(f.now.Add(Poll)) // check again later, because the save that ends the signal does not notify the leader
	return err
}
