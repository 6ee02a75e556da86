// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

// After every random command, the queues equal a recomputation from the agents, and each claim takes
// only the agents that the recomputation allows, in order. The same holds after an upgrade and after an
// import. The log yields one digest at any batching, and deleting the agents empties the index.
func TestQueues_MatchRecomputation(t *testing.T) {
	testutil.SkipUnderRace(t)
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	g := &queueGenerator{queueTester: newQueueTester(t, table.Level3), rng: rng, model: newQueueModel(), done: map[string]int{}}
	for range 20 {
		g.run(g.save(g.name()))
	}
	g.run(&fsm.RaiseLevel{Level: table.Level4})
	for range 1500 {
		g.stamp += rng.Int64N(8e6)
		g.step()
	}
	t.Logf("successful commands: %v", g.done)
	if g.done["grants"] < 25 {
		t.Errorf("only %d agents were claimed", g.done["grants"])
	}
	fsm.CheckStore(t, g.m)
	g.checkBatching()
	copied := *g
	copied.queueTester = &queueTester{importer: g.importer}
	copied.restore()
	g.checkEmptied()
}

// At levels 5 and 6, the queues also equal the recomputation while the cluster is lost and restored again
// and again, and continues the lost cluster at any later time. Several identities claim agents, and
// name limits of their own. Every second cluster has access control.
func TestQueues_MatchRecomputationAcrossRestores(t *testing.T) {
	testutil.SkipUnderRace(t)
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	g := &queueGenerator{queueTester: newQueueTester(t, table.Level5), rng: rng, model: newQueueModel(), done: map[string]int{}}
	for life := range 6 {
		if life > 0 {
			g.restore()
		}
		g.guard(life%2 == 1)
		continueAt := rng.IntN(300)
		for i := range 400 {
			if g.stamp += rng.Int64N(8e6); rng.IntN(60) == 0 {
				g.stamp += rng.Int64N(int64(queue.RestoreGrace))
			}
			if life > 0 && i == continueAt {
				g.run(&fsm.Continue{Cluster: [16]byte{8}})
			}
			if life == 2 && i == 200 {
				g.run(&fsm.RaiseLevel{Level: table.Level6})
			}
			g.step()
		}
		fsm.CheckStore(t, g.m)
	}
	if g.done["grants"] < 25 {
		t.Errorf("only %d agents were claimed", g.done["grants"])
	}
	for _, prefix := range []string{"chat", "chat/vip"} {
		g.run(&queue.Unserve{Prefix: agentID(prefix)})
	}
	g.checkEmptied()
}

var queueAgents = []string{
	"chat/a", "chat/b", "chat/c", "chat/d", "chat/e", "chat/vip/a", "chat/vip/b", "chatter/a", "runs/a", "runs/b", "runs/c", "runs/d",
}

// queueGenerator applies random commands, and compares the index with its model.
type queueGenerator struct {
	*queueTester
	rng   *rand.Rand
	model *queueModel
	// done counts the successful commands by type.
	done map[string]int
}

func pick[T any](rng *rand.Rand, items ...T) T { return items[rng.IntN(len(items))] }

func (g *queueGenerator) name() string { return pick(g.rng, queueAgents...) }

// guard gives the identities their rules, and turns access control on or leaves it off.
func (g *queueGenerator) guard(isEnforced bool) {
	for identity, prefix := range modelTenants {
		g.allow(identity, prefix)
	}
	g.do(&access.Enforce{On: isEnforced})
	g.model.isEnforced = isEnforced
}

// identity returns a random identity. It is empty below level 5, and sometimes at that level.
func (g *queueGenerator) identity() string {
	if g.m.Info().Level < table.Level5 {
		return ""
	}
	return pick(g.rng, "", "workers", "chat", "vip", "ada")
}

// scope returns the scope of a random writer's limits, which is often empty.
func (g *queueGenerator) scope() string { return modelTenants[pick(g.rng, "", g.identity())] }

// run applies a command, completes any reindexing that the command starts, and then checks the
// index of due agents.
func (g *queueGenerator) run(c fsm.Command) fsm.Result {
	g.t.Helper()
	res := g.try(c)
	if res.Err == nil {
		g.done[fmt.Sprintf("%T", c)]++
		g.model.note(c, res)
	}
	g.backfill()
	if g.m.Info().Level >= table.Level4 {
		g.compare(g.importer, g.model, c)
	}
	return res
}

func (g *queueGenerator) compare(i *importer, model *queueModel, after fsm.Command) {
	g.t.Helper()
	i.see(func(v *fsm.View) error {
		if err := model.recompute(v, queueAgents); err != nil {
			return err
		}
		got, err := queue.Index{Tx: v.Tx()}.Stats("", "", v.Info().Time)
		want := model.queues()
		for i := range min(len(got), len(want)) {
			if want[i].Due > 0 && model.mayWaitLonger(want[i]) {
				want[i].OldestWait = max(want[i].OldestWait, got[i].OldestWait)
			}
		}
		if err == nil && !reflect.DeepEqual(got, want) {
			err = fmt.Errorf("after %T %+v the queues are\n%+v, want\n%+v", after, after, got, want)
		}
		return err
	})
}

func (g *queueGenerator) step() {
	name := g.name()
	a, owner := g.agent(name)
	id, request, fence := a.ID, g.request(name), g.fence(name)
	switch n := g.rng.IntN(100); {
	case n < 25:
		g.run(g.save(name))
	case n < 35:
		g.send(name)
	case n < 50:
		g.claim()
	case n < 55 || n < 62 && g.model.isEnforced:
		lease := g.newLease()
		g.run(&claim.OpenLease{Lease: lease, Instance: "other", TTL: time.Minute, Owner: g.identity()})
		g.run(&claim.Acquire{Resource: claim.Of(id), Lease: lease})
	case n < 75:
		g.release(id)
	case n < 79 && owner != nil:
		g.run(&queue.Postpone{Agent: id, Fence: fence, Delay: time.Duration(g.rng.Int64N(2e8))})
		g.release(id)
	case n < 82:
		keep := g.rng.IntN(3) > 0
		g.run(&history.Delete{Agent: id, Request: request, Fence: fence, Keep: keep, Purge: !keep})
	case n < 85:
		g.run(&history.Undelete{Agent: id})
	case n < 87:
		g.run(&history.Delete{Agent: id, Request: request, Fence: fence})
		g.run(&history.Fork{Agent: id, Request: g.request(name), Source: agentID(g.name()), Fence: fence, LimitScope: g.scope()})
	case n < 90:
		g.run(&history.Rollback{Agent: id, Request: request, Number: a.Head - min(a.Head, g.rng.Uint64N(3)), Fence: fence, Force: fence == 0})
	case n < 93:
		g.transact(name)
	default:
		g.operate(a)
	}
}

// operate applies a random command of a type that only operators or the leader issue.
func (g *queueGenerator) operate(a *table.Agent) {
	prefix := agentID(pick(g.rng, "chat", "chat/vip"))
	switch g.rng.IntN(7) {
	case 0, 1:
		g.run(&queue.Serve{Prefix: prefix, WakeLabel: pick(g.rng, "", "due"), Owner: g.identity()})
	case 2:
		g.run(&queue.Unserve{Prefix: prefix})
	case 3:
		g.run(&claim.EndClaim{Agent: a.ID, Epoch: a.Epoch, Unclaim: true})
	case 4:
		for _, number := range g.messages(a.ID.Name) {
			g.run(&inbox.DropMessage{Agent: a.ID, Number: number, Force: true})
		}
	case 5:
		g.run(&history.Reclaim{Agent: a.ID, Limit: 100})
	default:
		name := agentID(fmt.Sprint("cut", g.serial))
		made := g.run(&cut.MakeCut{Name: name, ByPrefix: true, Prefix: prefix.Name})
		g.run(g.save("chat/vip/a"))
		g.run(&cut.RollbackCut{Cut: name, Revision: uint64(made.Revision), LeaveOut: true, Request: history.Request{Nonce: nonce(name.Name)}})
	}
}

func (g *queueGenerator) labels(name string) (labels []string) {
	soon := g.stamp/1e6 + g.rng.Int64N(300) - 50
	wake := pick(g.rng, "0", fmt.Sprint(soon), fmt.Sprint(soon), "tomorrow")
	maybe := func(oneIn int, more ...string) {
		if g.rng.IntN(oneIn) == 0 {
			labels = append(labels, more...)
		}
	}
	if name[0] == 'r' {
		labels = []string{"run=" + pick(g.rng, "open", "open", "sleeping", "done"), "workflow=" + pick(g.rng, "m:x", "m:y"), fmt.Sprintf("wake=%d.000", soon/1000+1)}
	}
	maybe(2, "hawser.queue="+pick(g.rng, "chat", "chat", "chat", "runs"), "hawser.topic="+pick(g.rng, "", "m:x"))
	maybe(2, "hawser.wake="+wake)
	maybe(3, "due="+wake)
	maybe(4, "hawser.listen="+pick(g.rng, "true", "false"))
	maybe(12, "hawser.finished=true")
	key := pick(g.rng, "one", "two", "slow", "both")
	numbers := modelLimits[key].labels
	if scope := g.scope(); scope != "" {
		key = "@" + scope + "//" + key
	}
	maybe(2, append([]string{"hawser.limit=" + key}, numbers...)...)
	return labels
}

func (g *queueGenerator) save(name string) *history.Save {
	s := g.saving(name, g.labels(name)...)
	s.Force = s.Fence == 0 || g.rng.IntN(10) == 0
	if s.Force {
		s.Fence = 0
	}
	messages := g.messages(name)
	s.Consume = messages[:g.rng.IntN(len(messages)+1)]
	if g.rng.IntN(5) == 0 {
		s.Emit = []inbox.Emission{{Agent: agentID(g.name()), Create: g.m.Info().Level >= table.Level4 && g.rng.IntN(2) == 0}}
	}
	return s
}

func (g *queueGenerator) send(name string) {
	if m := g.sending(name); g.rng.IntN(2) == 0 {
		g.run(m)
	} else {
		g.run(&history.SendCreating{SendMessage: *m})
	}
}

func (g *queueGenerator) claim() {
	c := g.claiming(pick(g.rng, "chat", "chat", "chat/vip", "runs"), 1+g.rng.IntN(4))
	c.Topics = nil
	for _, topic := range []string{"", "m:x", "m:y"} {
		if g.rng.IntN(5) > 0 {
			c.Topics = append(c.Topics, queue.Topic{Name: topic, Max: g.rng.Uint32N(3), Priority: g.rng.Int32N(2), Running: g.rng.Uint32N(2)})
		}
	}
	claimed := namesOf(g.do(c))
	if err := g.model.checkClaim(c, g.stamp, claimed); err != nil {
		g.t.Fatalf("%+v claimed %v: %v", c, claimed, err)
	}
	g.compare(g.importer, g.model, c)
	g.done["grants"] += len(claimed)
}

// release ends the lease of an agent's holder, by a release or an expiry.
func (g *queueGenerator) release(id hawser.AgentID) {
	var holding hawser.Holding
	g.see(func(v *fsm.View) (err error) {
		holding, _, err = v.Claims().Holding(claim.Of(id))
		return err
	})
	for _, h := range holding.Holders {
		g.run(&claim.EndLease{Lease: h.Lease, Term: pick[uint64](g.rng, 0, 0, 1)})
	}
}

// transact commits a transaction that saves one agent.
func (g *queueGenerator) transact(name string) {
	id, state := hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: fmt.Sprint("t", g.serial)}, g.saving(name, g.labels(name)...)
	a, _ := g.agent(name)
	vote := &twophase.VoteTxn{ID: id, Agent: a.ID, Yes: true, Fence: state.Fence, State: state}
	state.Fence, state.Expect = 0, &a.Live
	g.run(&twophase.BeginTxn{ID: id, Deadline: g.stamp + 1e9, Participants: []twophase.TxnTask{{Agent: a.ID}}})
	if g.run(vote).Err != nil {
		g.run(&twophase.DecideTxn{ID: id})
	}
}

func (g *queueGenerator) checkBatching() {
	first := newReplica(g.t, g.rng, g.log, nil)
	for first.next < len(g.log) {
		first.apply(1)
	}
	other := newReplica(g.t, g.rng, g.log, first.got)
	for other.next < len(g.log) {
		if other.apply(1 + g.rng.IntN(60)); g.rng.IntN(30) == 0 {
			other.restart()
		}
	}
	if first.digest() != other.digest() {
		g.t.Error("the digest depends on the batching")
	}
}

// restore replaces the machine by one that is restored from its archive, and checks the rebuilt
// index. The model starts again, because an archive contains neither claims nor served prefixes.
func (g *queueGenerator) restore() {
	g.importer, g.log, g.model = restore(g.t, g.m), nil, newQueueModel()
	if g.m.Info().Level >= table.Level5 {
		g.model.restored = g.stamp
	}
	g.backfill()
	g.compare(g.importer, g.model, &history.ImportEnd{})
}

func (g *queueGenerator) checkEmptied() {
	for _, name := range queueAgents {
		a, _ := g.agent(name)
		for ; a.Busy; a, _ = g.agent(name) { // a waiting lease may get the agent next
			g.release(a.ID)
		}
		g.run(&claim.EndClaim{Agent: a.ID, Epoch: a.Epoch, Unclaim: true})
		request := g.request(name)
		request.Seen = a.Live // below the head after an undelete
		if res := g.run(&history.Delete{Agent: a.ID, Request: request}); res.Err != nil && a.Live != 0 {
			g.t.Errorf("delete %s: %v", name, res.Err)
		}
	}
	for key := range stored(g.t, g.m) {
		// After all agents are deleted, the index of due agents may still hold its counters. It may
		// also hold the record of a rate limit, because an unused limit is removed only when
		// another limit becomes unused.
		if key[0] == table.PrefixDueIndex && key[1] != 'm' && key[1] != 'x' && key[1] != 'k' {
			g.t.Errorf("the key %q remains", key)
		}
	}
}
