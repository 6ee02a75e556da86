// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"strings"
	"time"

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
	// Any other agent that is being retried is listed once it has failed for minFailingTime. If it has an owner,
	// the last failure must be no older than maxRetryPause: the retry may be waiting for a message.
	minFailingTime, maxRetryPause = int64(5 * time.Second), int64(2 * time.Minute)
	// seeLogs ends the texts that cannot quote an error.
	seeLogs = "; the workers' logs give the reason"
)

// FailureText describes an agent that its workers keep retrying without success, and reports whether
// the failures need a signal. The text is empty for any other agent. head is the agent's newest
// version. The text never quotes an error, because signals reach events and the webhook.
func FailureText(tx *table.Tx, a *table.Agent, head *table.VersionRecord) (text string, needsSignal bool, err error) {
	failures, err := queue.Index{Tx: tx}.Failures(a, head)
	if err != nil {
		return "", false, err
	}
	voteFailures, err := queue.Index{Tx: tx}.VoteFailures(a)
	switch isRun := strings.HasPrefix(a.ID.Name, Runs); {
	case voteFailures >= minStepFailures && voteFailures > failures:
		return "it repeatedly fails to vote, commit or roll back" + seeLogs, voteFailures >= signalStepFailures, err
	case isRun && failures >= minRunFailures:
		return "workers keep returning it to its queue; their logs give the reason", true, err
	case !isRun && failures >= minStepFailures:
		return "its step repeatedly fails or leaves a message unread" + seeLogs, failures >= signalStepFailures, err
	}
	return "", false, err
}

// StepErrorText describes an agent that is stuck at a failing step, and quotes the step's error. The text is
// empty for any other agent. Only callers that may read the agent may see it. head is nil for an agent without a
// version, and owner is nil for an agent without an owner.
func StepErrorText(tx *table.Tx, a *table.Agent, head *table.VersionRecord, owner *claim.Holder) (string, error) {
	last := &a.LastError
	if last.IsZero() {
		return "", nil
	}
	if owner == nil && !last.IsQueued {
		return "its last step has failed, and no process runs it: " + last.Text, nil
	}
	if isRepeated, err := failsRepeatedly(tx, a, head, owner); err != nil || !isRepeated {
		return "", err
	}
	return "its step repeatedly fails: " + last.Text, nil
}

// failsRepeatedly reports whether the retries of an agent with a [table.LastError] keep failing.
func failsRepeatedly(tx *table.Tx, a *table.Agent, head *table.VersionRecord, owner *claim.Holder) (bool, error) {
	last, index := &a.LastError, queue.Index{Tx: tx}
	hasLasted := last.At-last.Since >= minFailingTime
	if owner != nil && owner.Number == last.Epoch && hasLasted {
		return tx.State.Time-last.At <= maxRetryPause, nil
	}
	if !last.IsQueued || head == nil {
		return false, nil
	}
	if failures, err := index.Failures(a, head); err != nil || failures >= minStepFailures {
		return true, err
	}
	hasFailed, err := index.HasFailed(a)
	return hasFailed && hasLasted, err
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
