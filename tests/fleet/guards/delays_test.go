// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package guards

import (
	"flag"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Six rounds combine each order of the endpoints with each follower.
var rounds = flag.Int("guards.rounds", 12, "the number of measurements of each delay; a multiple of 6")

var settings = []setting{
	{name: "loopback"},
	{name: "150ms", roundTrip: 150 * time.Millisecond},
	{name: "one-URL", hasOneURL: true},
	{name: "slow-disk", maxSync: 40 * time.Millisecond},
}

// Claim: one agent and fifty agents wait at most a tenth longer than with the baseline's release.
func TestDelays(t *testing.T) {
	testutil.Trial(t)
	all := delays{}
	play := func(name string, s setting, agents int, events func(*round)) {
		name = fmt.Sprintf("%s/%d", name, agents)
		t.Run(name, func(t *testing.T) {
			for i := range *rounds {
				simtest.Run(t, func(t *testing.T) {
					events(&round{deployment: deploy(t, s, uint64(i)), title: name, number: i, agents: agents, delays: all})
				})
			}
		})
	}
	for _, agents := range []int{1, 50} {
		for _, s := range settings {
			play(s.name, s, agents, (*round).playLife)
		}
		play("frozen-follower", setting{}, agents, func(r *round) { r.playFault(frozen) })
		play("lagging-follower", setting{}, agents, func(r *round) { r.playFault(lagging) })
	}
	all.save(t)
	all.compare(t, loadBaseline(t))
}

// round is one measurement of some delays, in a new cluster.
type round struct {
	*deployment

	title          string
	number, agents int
	delays         delays
}

// measure lets the cluster settle, and then records the duration of f. The rounds begin f at different
// points between two renewals.
func (r *round) measure(event string, f func()) {
	time.Sleep(2*time.Second + time.Duration(r.number)*time.Second/time.Duration(*rounds))
	began := time.Now()
	f()
	key := r.title + " " + event
	r.delays[key] = append(r.delays[key], time.Since(began))
}

// playLife measures the ordinary events of a program.
func (r *round) playLife() {
	first, second, third := r.newProcess(), r.newProcess(), r.newProcess()
	var stopFirst func()
	r.measure("start", func() {
		stopFirst = first.run(r.agents)
		await(r.t, first.started, r.agents)
	})
	r.measure("locks", func() { together(r.t, r.agents, first.lockRepeatedly) })
	r.measure("saves", func() { together(r.t, 10*r.agents, first.save) })
	second.run(r.agents)
	r.measure("release", func() {
		stopFirst()
		await(r.t, second.started, r.agents)
	})
	third.run(r.agents)
	r.measure("takeover", func() {
		second.host.Kill()
		await(r.t, third.started, r.agents)
	})
	if logged := third.takeovers.Load(); logged != int64(r.agents) {
		r.t.Errorf("%d takeovers are logged, want %d", logged, r.agents)
	}
	r.measure("failover", func() {
		r.cluster.KillLeader()
		together(r.t, r.agents, first.send)
		await(r.t, third.received, r.agents)
	})
}

func (p *process) lockRepeatedly(number int) error {
	for range 5 {
		lock, err := p.client.Lock(p.t.Context(), nameOf(number))
		if err != nil {
			return err
		}
		if err := lock.Release(p.t.Context()); err != nil {
			return err
		}
	}
	return nil
}

func (p *process) save(number int) error {
	_, err := p.client.Agent(fmt.Sprint("saved/", number)).Save(p.t.Context(), []byte("1"))
	return err
}

func frozen(node netip.Addr) simnet.Fault {
	return simnet.Fault{Cut: true, Matches: func(from, to netip.Addr) bool { return from == node || to == node }}
}

func lagging(node netip.Addr) simnet.Fault {
	return simnet.Fault{Latency: 5 * time.Second, Matches: func(from, to netip.Addr) bool { return isNode(from) && to == node }}
}

// playFault measures a message or a grant that is due just as a follower gets a fault.
func (r *round) playFault(fault func(node netip.Addr) simnet.Fault) {
	owner, twin := r.newProcess(), r.newProcess()
	stopOwner := owner.run(r.agents)
	await(r.t, owner.started, r.agents)
	follower := addressOf(r.follower(r.number))
	r.measure("message", func() {
		defer r.network.Inject(fault(follower))()
		together(r.t, r.agents, owner.send)
		await(r.t, owner.received, r.agents)
	})
	time.Sleep(10 * time.Second) // the follower catches up
	twin.run(r.agents)
	r.measure("grant", func() {
		defer r.network.Inject(fault(follower))()
		stopOwner()
		await(r.t, twin.started, r.agents)
	})
}
