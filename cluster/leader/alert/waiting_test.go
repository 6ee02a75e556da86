// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
)

// waits implements [Waits].
type waits map[hawser.AgentID]health.WaitState

func (w waits) LongWaits() map[hawser.AgentID]bool {
	long := map[hawser.AgentID]bool{}
	for id, state := range w {
		if state == health.WaitLong {
			long[id] = true
		}
	}
	return long
}

func (w waits) ServiceWait(id hawser.AgentID) health.WaitState { return w[id] }

// own claims an agent, and returns a function that ends the claim.
func (l *testLeader) own(name string) (end func()) {
	lease := hawser.LeaseID{byte(l.index)}
	l.hold(hawser.ResourceClaim, name)
	return func() { l.apply(&claim.EndLease{Lease: lease}) }
}

func (l *testLeader) begin(name, id string, policy hawser.EffectPolicy) {
	l.apply(&effect.BeginEffect{Agent: named(name), ID: id, Nonce: hawser.Nonce{byte(l.index)}, Policy: policy, Description: "secret", Fence: l.fences[name]})
}

const (
	unknownPayment = ` effect-unknown: effect "pay" has an unknown outcome, and must be resolved`
	noCredit       = ` service-unavailable: the agent has waited 30 s for a service; "hawser agent health" shows the error`
)

// Claim: if a claim ends while an effect is unfinished, a signal stays open until the effect is
// resolved. An effect whose policy needs no human decision raises no signal.
func TestFinder_UnknownEffects(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	end := l.own("buyer")
	l.begin("buyer", "read", hawser.OnUnknownRetry)
	l.begin("buyer", "mail", hawser.OnUnknownSkip)
	l.begin("buyer", "pay", hawser.OnUnknownAsk)
	l.after(2*time.Hour, 0)
	end()
	l.after(time.Second, 1, "buyer"+unknownPayment)
	end = l.own("buyer") // a standby takes over
	l.elect()
	l.after(time.Second, 1)
	l.apply(&effect.ResolveEffect{Agent: named("buyer"), ID: "pay", State: hawser.EffectRetry})
	l.after(time.Second, 0)

	l.begin("buyer", "pay", hawser.OnUnknownAsk)
	end()
	l.elect() // the new leader has not seen the change, so only its scan over all agents can find it
	l.after(time.Second, 1, "buyer"+unknownPayment)

	l.save("unclaimed")
	l.begin("unclaimed", "pay", hawser.OnUnknownAsk)
	l.after(time.Second, 1)
	l.after(time.Minute, 2, "unclaimed"+unknownPayment)
}

// Claim: the signal for a long wait for a service stays open while a new leader has no health
// reports yet. The signal ends when the owner makes progress or its claim ends.
func TestFinder_ServiceWaits(t *testing.T) {
	l := newTestLeader(t)
	endA, _ := l.own("a"), l.own("b")
	l.after(time.Second, 0)
	l.waits[named("a")], l.waits[named("b")] = health.WaitLong, health.WaitLong
	l.after(time.Second, 2, "a"+noCredit, "b"+noCredit)
	clear(l.waits)
	l.elect()
	l.after(time.Second, 2)
	l.after(time.Hour, 2)
	l.waits[named("b")] = health.WaitNone
	l.after(time.Second, 1)
	endA()
	l.after(time.Second, 0)
}

// Claim: the list of agents that wait for a person includes a quarantined agent, even if that agent
// has never been saved.
func TestWaiting_QuarantineWithoutAgent(t *testing.T) {
	l := newTestLeader(t)
	l.save("recovery/crew/a", "action=quarantine")
	l.save("crew/b", "hawser.asks=Go on?")
	l.view(func(v *fsm.View) error {
		found, _, err := v.Waiting(hawser.DefaultNamespace, "crew", "", 10)
		var names []string
		for _, w := range found {
			names = append(names, w.Agent.Name+" "+w.Kind.String())
		}
		if !slices.Equal(names, []string{"crew/a quarantine", "crew/b question"}) {
			t.Errorf("found %q", names)
		}
		return err
	})
}

// Claim: the signal of a thread whose takeover was declined contains the reason.
func TestFinder_Declined(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.save("chat/a", "hawser.crashed=1", "hawser.declined=the context is not stored")
	l.after(time.Second, 1, "chat/a agent-crashed: its run is not resumed: the context is not stored")
}

// Claim: an agent that keeps crashing raises a signal until its next save. A single crash raises no
// signal, although no worker serves its queue.
func TestFinder_Crashes(t *testing.T) {
	l := newTestLeader(t)
	l.after(time.Second, 0)
	l.save("chat/once", "hawser.queue=chat", "hawser.lease=00000000000000000000000000000000")
	l.save("chat/often", "hawser.crashed=4")
	l.after(time.Second, 1, "chat/often agent-crashed: its process died 4 times at the same step, so it is no longer resumed")
	l.after(time.Minute, 1)
	l.after(time.Minute, 1)
	l.save("chat/often")
	l.after(time.Minute, 0)
}
