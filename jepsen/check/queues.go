// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// These are the possible causes of a served agent's step, as recorded in the Reason of a
// [history.Step]. The first version of an agent has no cause.
const (
	CauseWake    = "wake"
	CauseMessage = "message"
)

// WakeUps checks served agents, after a healthy cluster has had time to run all of them:
//   - Every acknowledged save of a new agent exists.
//   - Every wake time caused exactly one step, which was not saved before that time. The step's claim was
//     not granted before that time either, unless the agent was due for another reason.
//   - Every message that a step sent, or whose send was acknowledged, caused exactly one step. A message
//     with an unknown outcome caused at most one step, and no other message caused any.
//   - A message that was sent before a wake time is handled before it, and a later message after it.
//
// A message starts each child, so the third rule also shows that no child starts twice.
func WakeUps(ops []history.Op) Verdict {
	v := Verdict{Name: "wake-ups"}
	steps := map[string][]history.Op{}
	for _, op := range ops {
		if op.Kind == history.Step {
			steps[op.Agent] = append(steps[op.Agent], op)
		}
	}
	for _, op := range ops {
		if op.Kind == history.Save && op.Outcome == history.OK && len(steps[op.Agent]) == 0 {
			v.add("an agent is missing: %s", describe(op))
		}
	}
	claims := claimsOf(ops)
	for _, agent := range slices.Sorted(maps.Keys(steps)) {
		slices.SortFunc(steps[agent], func(a, b history.Op) int { return cmp.Compare(a.Version, b.Version) })
		v.checkWakeTimes(steps[agent], claims)
		v.checkOrder(steps[agent], claims)
	}
	v.checkDeliveries(ops)
	return v
}

// checkWakeTimes checks the versions of one agent, oldest first.
func (v *Verdict) checkWakeTimes(steps []history.Op, claims claimsByAgent) {
	var previous history.Op
	for _, step := range steps {
		v.Checked++
		wake := int64(previous.Number) * int64(time.Millisecond)
		switch owner := claims.of(step.Agent, step.Epoch); {
		case step.Reason != CauseWake:
			if previous.Number != 0 && step.Number == 0 {
				v.add("a step cleared a wake time that it did not handle: %s", describe(step))
			}
		case previous.Number == 0:
			v.add("an agent woke without a wake time: %s", describe(step))
		case owner != nil && owner.granted.Machine < wake && !isDueWithoutTimer(owner, steps, claims):
			v.add("an agent woke before its wake time %d ms, with a claim of %d ns: %s", previous.Number, owner.granted.Machine, describe(step))
		case step.Machine < wake:
			v.add("a step was saved before its wake time %d ms, at %d ns: %s", previous.Number, step.Machine, describe(step))
		}
		previous = step
	}
	if previous.Number != 0 {
		v.add("a wake time never caused a step: %s", describe(previous))
	}
}

// isDueWithoutTimer reports whether a message caused the claim c of the agent with the given steps. The
// leader reads the time for a worker after the grant, so such a claim can also handle a wake time that
// has come since.
//
// An agent is due again when its claim expires. The successor of an expired claim therefore has the
// same cause as that claim.
func isDueWithoutTimer(c *claim, steps []history.Op, claims claimsByAgent) bool {
	first := slices.IndexFunc(steps, func(step history.Op) bool { return step.Epoch == c.granted.Epoch })
	if first >= 0 && steps[first].Reason == CauseMessage && steps[first].Sent <= c.granted.Machine {
		return true
	}
	previous := claims.before(c.granted.Agent, c.granted.Revision)
	return previous != nil && previous.ended.Reason == expired && isDueWithoutTimer(previous, steps, claims)
}

// checkDeliveries compares the messages that were sent with the steps that consumed them.
func (v *Verdict) checkDeliveries(ops []history.Op) {
	type message struct{ to, payload string }
	sent, consumed := map[message]history.Op{}, map[message]history.Op{}
	var order []message
	send := func(m message, op history.Op) {
		if before, ok := sent[m]; ok {
			v.add("message %q was sent twice: %s\n  and %s", m.payload, describe(before), describe(op))
		}
		sent[m], order = op, append(order, m)
	}
	for _, op := range ops {
		if op.Kind == history.Send && op.Outcome != history.Failed {
			send(message{op.Agent, op.Value}, op)
		} else if op.Kind == history.Step {
			for i, to := range op.Agents {
				send(message{to, op.Values[i]}, op)
			}
		}
	}
	for _, op := range ops {
		if op.Kind != history.Step || op.Reason != CauseMessage {
			continue
		}
		m := message{op.Agent, op.Value}
		if _, ok := sent[m]; !ok {
			v.add("a step ran for a message that was not sent: %s", describe(op))
		} else if before, ok := consumed[m]; ok {
			v.add("a message caused two steps: %s\n  and %s", describe(before), describe(op))
		}
		consumed[m] = op
	}
	for _, m := range order {
		v.Checked++
		if _, ok := consumed[m]; !ok && sent[m].Outcome == history.OK {
			v.add("message %q never caused a step of %s: %s", m.payload, m.to, describe(sent[m]))
		}
	}
}

// checkOrder checks that one agent handled its messages and wake times in the order of the cluster's clock.
func (v *Verdict) checkOrder(steps []history.Op, claims claimsByAgent) {
	for i := 1; i < len(steps); i++ {
		step, previous := steps[i], steps[i-1]
		wake := int64(previous.Number) * int64(time.Millisecond)
		switch {
		case wake == 0:
		case step.Reason == CauseWake:
			k := slices.IndexFunc(steps[i:], func(later history.Op) bool { return later.Reason == CauseMessage })
			if k < 0 || steps[i+k].Sent >= wake {
				continue
			}
			v.add("a timer overtook a message that was sent %s before the wake time: %s\n  before %s",
				time.Duration(wake-steps[i+k].Sent), describe(step), describe(steps[i+k]))
		case step.Reason == CauseMessage && step.Sent > wake:
			// A claim that began before the wake time does not see the timer.
			if owner := claims.of(step.Agent, step.Epoch); owner != nil && owner.granted.Machine > max(wake, previous.Machine) {
				v.add("a message that was sent %s after the wake time overtook the timer: %s", time.Duration(step.Sent-wake), describe(step))
			}
		}
	}
}
