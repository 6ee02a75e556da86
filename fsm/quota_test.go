// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

func saveOf(a *table.Agent, state []byte) *history.Save {
	return &history.Save{
		Agent: a.ID, Request: history.Request{Nonce: hawser.NewNonce(), Seen: a.Head}, SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state),
	}
}

// agent returns the current row of an agent.
func (d *driver) agent(id hawser.AgentID) (a *table.Agent) {
	d.tb.Helper()
	d.view(func(v *View) {
		var err error
		if a, err = v.Tx().Agent(id); err != nil {
			d.tb.Fatal(err)
		}
	})
	return a
}

// Claim: a namespace's usage is counted exactly, even if agents change while the count is in
// progress or were stored by an older release. Batching does not affect the result. Method: the
// test creates 2,300 agents at level 1, makes random changes between the steps of the count, and
// lets CheckStore recount.
func TestQuota_CountsExactly(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	one, many := newDriver(t), newDriver(t)
	one.now, many.now = 1e18, 1e18
	var group []Command
	do := func(c Command) table.Result {
		group = append(group, c)
		if len(group) > rng.IntN(40) {
			many.results(group...)
			group = nil
		}
		return one.results(c)[0]
	}
	name := func(n int) hawser.AgentID { return inDefault(fmt.Sprintf("a%04d", n)) }
	const agents = 2_300
	var all []Command
	for n := range agents {
		all = append(all, saveOf(&table.Agent{ID: name(n)}, []byte("x")))
	}
	one.results(all...)
	many.results(all...)
	do(&RaiseLevel{Level: table.Level2})
	do(&quota.SetLimits{Namespace: "default", Versions: 1 << 40})
	for i := range 300 {
		a := one.agent(name(rng.IntN(agents + 100)))
		switch n := rng.IntN(10); {
		case i%100 == 99:
			do(&quota.Count{Namespace: "default"})
		case n < 2 && a.Live != 0:
			do(&history.Delete{Agent: a.ID, Request: history.Request{Nonce: hawser.NewNonce(), Seen: a.Live}})
			do(&history.Reclaim{Agent: a.ID})
			do(&history.PruneTombstones{Agents: []hawser.AgentID{a.ID}, Before: 1e18 + 1})
		case n < 4 && a.Live != 0:
			do(&history.Rollback{Agent: a.ID, Request: history.Request{Nonce: hawser.NewNonce(), Seen: a.Head}, Number: a.Live})
			do(&history.Remove{Agent: a.ID, Numbers: []uint64{a.Live}})
		case n < 5 && a.Live == 0:
			do(&history.Fork{Agent: a.ID, Request: history.Request{Nonce: hawser.NewNonce(), Seen: a.Head}, Source: name(rng.IntN(agents))})
		default:
			do(saveOf(a, fmt.Appendf(nil, "%x", rng.Uint64())))
		}
	}
	if len(group) > 0 {
		many.results(group...)
	}
	one.view(func(v *View) {
		if used, ok, err := quota.Of(v.Tx(), "default"); err != nil || !ok || !used.Complete || used.Agents != v.State.Agents {
			t.Errorf("%+v %v %v, there are %d agents", used, ok, err, v.State.Agents)
		}
	})
	CheckStore(t, one.m)
	a, err := one.m.Digest(t.Context())
	b, err2 := many.m.Digest(t.Context())
	if err != nil || err2 != nil || a != b {
		t.Errorf("digests %s, %s, %v, %v", a, b, err, err2)
	}
}

// A version that would exceed a limit is rejected and changes nothing. Other namespaces are
// unaffected, deletes free quota, and a multi-save is rejected as a whole.
func TestQuota_Refuses(t *testing.T) {
	d := newDriver(t)
	d.must(&RaiseLevel{Level: table.Level2})
	save := func(name, state string) error {
		return d.results(saveOf(d.agent(inDefault(name)), []byte(state)))[0].Err
	}
	limit := func(l hawser.Limits) {
		d.must(&quota.SetLimits{Namespace: "default", Limits: l})
	}
	full := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, hawser.ErrStorageFull) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, name := range []string{"a", "b"} {
		if err := save(name, "1234567890"); err != nil {
			t.Fatal(err)
		}
	}
	limit(hawser.Limits{Agents: 2, Versions: 4})
	full("a third agent", save("c", "x"))
	full("a fork", d.results(&history.Fork{Agent: inDefault("c"), Request: history.Request{Nonce: hawser.NewNonce()}, Source: inDefault("a")})[0].Err)
	d.must(saveOf(d.agent(inDefault("a")), []byte("x")))
	both := &history.SaveAll{Saves: []*history.Save{saveOf(d.agent(inDefault("a")), []byte("y")), saveOf(d.agent(inDefault("b")), []byte("y"))}}
	full("two versions where there is room for one", d.results(both)[0].Err)
	d.must(saveOf(d.agent(inDefault("b")), []byte("y")))
	full("a fifth version", save("a", "z"))
	full("a rollback", d.results(&history.Rollback{Agent: inDefault("a"), Request: history.Request{Nonce: hawser.NewNonce(), Seen: 2}, Number: 1})[0].Err)
	d.must(saveOf(&table.Agent{ID: hawser.AgentID{Namespace: "other", Name: "a"}}, []byte("x")))
	d.must(&history.Remove{Agent: inDefault("a"), Numbers: []uint64{1}})
	d.must(saveOf(d.agent(inDefault("a")), []byte("z")))
	limit(hawser.Limits{Bytes: 1})
	full("bytes", save("a", "0"))
	limit(hawser.Limits{})
	d.must(saveOf(d.agent(inDefault("c")), []byte("x")))
	CheckStore(t, d.m)
	for _, bad := range []quota.Limited{{}, {Identity: "i", Namespace: "n"}, {Identity: "i", Agents: 1}} {
		if res := d.results(&quota.SetLimits{Limited: bad})[0]; !errors.Is(res.Err, hawser.ErrInvalid) {
			t.Errorf("%+v: %v", bad, res.Err)
		}
	}
}

// Claim: the saves that shrink a state may exceed a quota only by its reserve.
func TestQuota_ReserveIsBounded(t *testing.T) {
	const reserve = 10_000
	d := newDriver(t)
	for level := table.Level2; level <= table.Level7; level++ {
		d.must(&RaiseLevel{Level: level})
	}
	d.must(&quota.SetLimits{Namespace: "default", Versions: 1})
	var saves []Command
	state := make([]byte, reserve+2)
	for i := range state {
		save := saveOf(&table.Agent{ID: inDefault("a"), Head: uint64(i)}, state[i:])
		save.Shrinks = i > 0
		saves = append(saves, save)
	}
	results := d.results(saves...)
	if last, excess := results[reserve].Err, results[reserve+1].Err; last != nil || !errors.Is(excess, hawser.ErrStorageFull) {
		t.Errorf("the last save of the reserve returns %v, and the next %v", last, excess)
	}
}
