// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

// effectModel is the expected state of the journals: each agent's effects, shared with forks until
// they diverge, and the effects that each version reflects.
type effectModel struct {
	agents map[hawser.AgentID]*effectAgent
	// heads holds the highest version number of each deleted agent.
	heads map[hawser.AgentID]uint64
	level uint32
	// Each step of the test picks one of twelve consecutive effect numbers. first is the lowest of
	// them.
	first int
	// resolutions holds the resolutions that were sent, so that a step can send one again.
	resolutions []*effect.ResolveEffect
}

type effectAgent struct {
	effects map[string]*modelEffect
	mine    map[string]bool // effects that this agent has written itself, as opposed to only inherited
	// versions maps each version number to the effects whose outcomes that version includes. The
	// value is nil for a number that did not create a version.
	versions map[uint64]map[string]bool
	pending  map[string]bool // the effects that have finished since the newest version was saved, and are not included in any version yet
	head     uint64
}

type modelEffect struct {
	state  hawser.EffectState
	result string
	nonce  hawser.Nonce
	key    string
	gone   bool // the journal has dropped the effect's result
	// attempts counts the times that the effect was begun. retriedBy is the nonce of the last call that
	// resolved it as retry.
	attempts  uint32
	retriedBy hawser.Nonce
}

func (a *effectAgent) write(id string, e modelEffect) {
	if old := a.effects[id]; old != nil && a.mine[id] {
		*old = e
		return
	}
	a.effects[id], a.mine[id] = &e, true
}

// Claim: over random histories with rollbacks, forks and deletes, a done effect never runs again
// for an agent that ran or inherited it, and its key never changes. Restoring a version reports all
// open effects and all finished effects that the version does not reflect. Method: a model with a
// map for each agent.
func TestEffects_Model(t *testing.T) {
	testutil.Long(t)
	names := []hawser.AgentID{agentID("a"), agentID("b"), agentID("c"), agentID("d")}
	all := []string{"begun", "known", "retried", "finished", "saved", "committed", "aborted", "rollback", "fork", "delete", "mismatch"}
	t.Run("four agents", func(t *testing.T) { testEffectModel(t, table.Level1, names, all...) })
	t.Run("four agents at level 3", func(t *testing.T) { testEffectModel(t, table.Level3, names, append(all, "in pieces")...) })
	t.Run("four agents at level 10", func(t *testing.T) {
		testEffectModel(t, table.Level10, names, "resolved", "resolved for another attempt", "resolved again after the next begin")
	})
	// This case rolls one agent back more often than a journal can record individually.
	t.Run("one agent", func(t *testing.T) { testEffectModel(t, table.Level3, names[:1], "begun", "rollback") })
}

// effectRun holds a state machine under test and the model of its effects.
type effectRun struct {
	*effectModel

	t      *testing.T
	rng    *rand.Rand
	m      *fsm.Machine
	index  uint64
	counts map[string]int
}

func newEffectRun(t *testing.T, level uint32, m *fsm.Machine) *effectRun {
	t.Helper()
	seed := testutil.Seed(t)
	r := &effectRun{
		effectModel: &effectModel{agents: map[hawser.AgentID]*effectAgent{}, heads: map[hawser.AgentID]uint64{}, level: level},
		t:           t, rng: rand.New(rand.NewPCG(seed, 0)), m: m, counts: map[string]int{},
	}
	r.all(&fsm.LeaderStart{Term: 1, Node: "n", ClusterID: [16]byte{7}, Generation: 7}, &fsm.RaiseLevel{Level: level})
	return r
}

// all applies commands in one entry.
func (r *effectRun) all(commands ...fsm.Command) []table.Result {
	r.index++
	out, err := r.m.Apply([]fsm.Entry{command(r.index, int64(r.index)*1e6, commands...)})
	if err != nil {
		r.t.Fatalf("%T: %v", commands[0], err)
	}
	return out[0].Results
}

func (r *effectRun) apply(c fsm.Command) table.Result { return r.all(c)[0] }

// restore continues the run in a cluster restored from an archive.
func (r *effectRun) restore() {
	checkArchive(r.t, r.m)
	i := restore(r.t, r.m)
	r.m, r.index = i.m, i.index
	for _, a := range r.agents {
		for _, e := range a.effects {
			e.retriedBy = hawser.Nonce{} // an archive has no nonces
		}
	}
	r.compare(r.t, r.m)
}

// saw fails unless the run has covered all of the wanted cases.
func (r *effectRun) saw(wanted ...string) {
	r.t.Log(r.counts)
	for _, what := range wanted {
		if r.counts[what] == 0 {
			r.t.Errorf("nothing was %s: the model saw nothing", what)
		}
	}
}

func testEffectModel(t *testing.T, level uint32, names []hawser.AgentID, wanted ...string) {
	t.Helper()
	r := newEffectRun(t, level, open(t, "state", smallEngine(vfs.NewMem())))
	for n := range 2000 {
		r.step(t, r.rng, n, names[r.rng.IntN(len(names))], names, r.apply, r.counts)
		if n%10 == 0 {
			fsm.CheckStore(t, r.m)
			r.compare(t, r.m)
		}
		if n%500 == 499 {
			r.restore()
		}
		if t.Failed() {
			t.Fatalf("after step %d", n)
		}
	}
	r.saw(wanted...)
}

func (x *effectModel) step(
	t *testing.T, rng *rand.Rand, n int, id hawser.AgentID, names []hawser.AgentID, apply func(fsm.Command) table.Result, counts map[string]int,
) {
	t.Helper()
	a := x.agents[id]
	q := history.Request{Nonce: nonce(fmt.Sprint("r", n))}
	if a == nil && len(x.agents) > 0 && rng.IntN(20) > 0 {
		return // skip most of these steps, so that new agents are usually created by forking
	}
	if a == nil {
		a = &effectAgent{effects: map[string]*modelEffect{}, mine: map[string]bool{}, versions: map[uint64]map[string]bool{}, pending: map[string]bool{}}
		q.Seen = x.heads[id]
		res := apply(newSaveAt(id, n, q))
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		a.head = res.Version.Number
		a.versions[a.head] = map[string]bool{}
		x.agents[id] = a
		return
	}
	q.Seen = a.head
	call := fmt.Sprint("e", x.first+rng.IntN(12))
	e := a.effects[call]
	if x.level >= table.Level10 && rng.IntN(3) == 0 {
		x.resolve(t, rng, id, q.Nonce, apply, counts)
		return
	}
	switch k := rng.IntN(100); {
	case k < 35:
		policy := []hawser.EffectPolicy{hawser.OnUnknownAsk, hawser.OnUnknownRetry}[rng.IntN(2)]
		res := apply(&effect.BeginEffect{Agent: id, ID: call, Nonce: q.Nonce, Policy: policy})
		if e != nil && e.gone {
			if res.Begun || !errors.Is(res.Err, hawser.ErrEffectResultGone) {
				t.Fatalf("%s %s has lost its result: %+v", id, call, res)
			}
			return
		}
		run := e == nil || e.state == hawser.EffectRetry || e.state == hawser.EffectOpen && policy == hawser.OnUnknownRetry
		if res.Err != nil || res.Begun != run || e != nil && e.key != res.Effect.Key || e != nil && !run && e.state == hawser.EffectDone && string(res.Effect.Result) != e.result {
			t.Fatalf("%s %s was %+v: %+v %+v", id, call, e, res, res.Effect)
		}
		counts[map[bool]string{true: "begun", false: "known"}[run]]++
		if run {
			next := modelEffect{state: hawser.EffectOpen, nonce: q.Nonce, key: res.Effect.Key, attempts: 1}
			if e != nil {
				counts["retried"]++
				next.attempts, next.retriedBy = e.attempts+1, e.retriedBy
			}
			a.write(call, next)
		}
	case k < 55:
		end := effect.EffectEnd{ID: call, Result: fmt.Append(nil, rng.IntN(2))}
		finish := &effect.FinishEffect{Agent: id, End: end}
		if x.level >= table.Level3 && rng.IntN(2) == 0 {
			end.Result = append(end.Result, " and more"...)
			if apply(pieceOf(id, call, end.Result, 0, 4, 0)); rng.IntN(3) == 0 {
				return // simulate a caller that dies after sending only the first piece of an effect's result
			}
			finish = pieceOf(id, call, end.Result, 4, uint64(len(end.Result)), 0)
			counts["in pieces"]++
		}
		res := apply(finish)
		a.ends(t, res.Err, end, counts, func() { a.pending[call] = true })
	case k < 60:
		a.transact(t, rng, n, x.first, id, apply, counts)
	case k < 75:
		save := newSaveAt(id, n, q)
		if rng.IntN(2) == 0 {
			save.Effects = []effect.EffectEnd{{ID: call, Result: fmt.Append(nil, rng.IntN(2))}}
		}
		res := apply(save)
		for _, end := range save.Effects {
			a.ends(t, res.Err, end, counts, func() { a.pending[call] = true })
		}
		if res.Err == nil {
			counts["saved"]++
			a.next(res.Number, a.versions[a.head])
			for _, end := range save.Effects {
				a.versions[a.head][end.ID] = true
			}
		}
	case k < 85:
		to := 1 + rng.Uint64N(a.head)
		if a.versions[to] == nil {
			return
		}
		res := apply(&history.Rollback{Agent: id, Request: q, Number: to})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		counts["rollback"]++
		a.pending = map[string]bool{}
		a.next(res.Number, a.versions[to])
	case k < 95:
		other := names[rng.IntN(len(names))]
		if x.agents[other] != nil {
			return
		}
		from := slices.Sorted(maps.Keys(a.versions))[rng.IntN(len(a.versions))]
		res := apply(&history.Fork{Agent: other, Request: history.Request{Nonce: q.Nonce, Seen: x.heads[other]}, Source: id, Number: from})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		counts["fork"]++
		b := &effectAgent{effects: maps.Clone(a.effects), mine: map[string]bool{}, versions: map[uint64]map[string]bool{}, pending: map[string]bool{}}
		b.next(res.Number, a.versions[from])
		x.agents[other] = b
	default:
		if rng.IntN(3) > 0 || len(names) == 1 {
			return
		}
		res := apply(&history.Delete{Agent: id, Request: q})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		x.heads[id] = res.Number
		counts["delete"]++
		delete(x.agents, id)
	}
}

// resolve resolves the current attempt of one of the agent's effects as retry, or sends a recent resolution
// again, as a retry or a late request does.
func (x *effectModel) resolve(t *testing.T, rng *rand.Rand, id hawser.AgentID, call hawser.Nonce, apply func(fsm.Command) table.Result, counts map[string]int) {
	t.Helper()
	name := fmt.Sprint("e", x.first+rng.IntN(12))
	if e := x.agents[id].effects[name]; e != nil && !e.state.Finished() {
		x.resolutions = append(x.resolutions, &effect.ResolveEffect{Agent: id, ID: name, State: hawser.EffectRetry, Attempt: e.attempts, Nonce: call})
	}
	if len(x.resolutions) == 0 {
		return
	}
	q := x.resolutions[len(x.resolutions)-1-rng.IntN(min(len(x.resolutions), 6))]
	a := x.agents[q.Agent]
	var want error
	switch {
	case a == nil || a.effects[q.ID] == nil:
		want = hawser.ErrNotFound
	case q.Attempt <= a.effects[q.ID].attempts && q.Nonce == a.effects[q.ID].retriedBy:
		counts["resolved again after the next begin"] += min(int(a.effects[q.ID].attempts-q.Attempt), 1)
	case q.Attempt != a.effects[q.ID].attempts:
		want = hawser.ErrRefused
		counts["resolved for another attempt"]++
	case a.effects[q.ID].state == hawser.EffectDone:
		want = hawser.ErrRefused
	case a.effects[q.ID].state == hawser.EffectOpen:
		next := *a.effects[q.ID]
		next.state, next.retriedBy = hawser.EffectRetry, q.Nonce
		a.write(q.ID, next)
		counts["resolved"]++
	}
	if got := apply(q).Err; !errors.Is(got, want) {
		t.Fatalf("%+v: %v, want %v", q, got, want)
	}
}

// transact makes the agent vote for a state, finishes some effects, and then commits or aborts the
// transaction. The state was staged before the effects finished, so it cannot reflect them.
func (a *effectAgent) transact(
	t *testing.T, rng *rand.Rand, n, first int, id hawser.AgentID, apply func(fsm.Command) table.Result, counts map[string]int,
) {
	t.Helper()
	txn, state := txnID(fmt.Sprint("t", n)), newSaveAt(id, n, history.Request{})
	state.Expect = &a.head
	for _, c := range []fsm.Command{
		&twophase.BeginTxn{ID: txn, Participants: []twophase.TxnTask{{Agent: id}}, Manual: true, Deadline: int64(time.Minute)},
		&twophase.VoteTxn{ID: txn, Agent: id, Yes: true, Quiet: true, State: state},
	} {
		if res := apply(c); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	before := a.pending
	a.pending = map[string]bool{}
	for range rng.IntN(3) {
		end := effect.EffectEnd{ID: fmt.Sprint("e", first+rng.IntN(12)), Result: fmt.Append(nil, rng.IntN(2))}
		res := apply(&effect.FinishEffect{Agent: id, End: end})
		a.ends(t, res.Err, end, counts, func() { a.pending[end.ID] = true })
	}
	wins := rng.IntN(2) == 0
	if res := apply(&twophase.DecideTxn{ID: txn, Commit: wins, Reason: "changed its mind"}); res.Err != nil {
		t.Fatal(res.Err)
	}
	if !wins {
		counts["aborted"]++
		maps.Copy(a.pending, before)
		return
	}
	counts["committed"]++
	during := a.pending
	a.pending = before
	a.next(a.head+1, a.versions[a.head])
	a.pending = during
}

// ends checks the result of finishing an effect.
func (a *effectAgent) ends(t *testing.T, got error, end effect.EffectEnd, counts map[string]int, pending func()) {
	t.Helper()
	e := a.effects[end.ID]
	want := error(nil)
	switch {
	case e == nil:
		want = hawser.ErrNotFound
	case e.state == hawser.EffectDone && e.result != string(end.Result) && !e.gone:
		want = hawser.ErrRequestMismatch
		counts["mismatch"]++
	case e.state != hawser.EffectDone:
		a.write(end.ID, modelEffect{state: hawser.EffectDone, result: string(end.Result), nonce: e.nonce, key: e.key, attempts: e.attempts, retriedBy: e.retriedBy})
		pending()
		counts["finished"]++
	}
	if want == nil && got != nil || want != nil && !errors.Is(got, want) {
		t.Fatalf("end of %s: %v, want %v", end.ID, got, want)
	}
}

// next records a new version in the model. The version includes the outcomes of the effects in the
// argument reflects. It also includes those of the effects that have finished, without a save,
// since the previous version.
func (a *effectAgent) next(number uint64, reflects map[string]bool) {
	all := maps.Clone(reflects)
	maps.Copy(all, a.pending)
	a.pending = map[string]bool{}
	a.head = number
	a.versions[number] = all
}

func newSaveAt(id hawser.AgentID, n int, q history.Request) *history.Save {
	save := newSave(id, fmt.Sprint("state ", n), "")
	save.Request = q
	return save
}

func (x *effectModel) compare(t *testing.T, m *fsm.Machine) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	for id, a := range x.agents {
		listed, err := v.Journals().Effects(id, "", hawser.MaxPage)
		listed = slices.DeleteFunc(listed, func(e hawser.Effect) bool { return strings.HasPrefix(e.ID, filler) })
		if err != nil || len(listed) != len(a.effects) || !slices.IsSortedFunc(listed, func(a, b hawser.Effect) int { return cmpText(a.ID, b.ID) }) {
			t.Fatalf("%s: %v %v, want %d", id, listed, err, len(a.effects))
		}
		for number, reflects := range a.versions {
			if x.first > 0 && number%8 != 0 && number != a.head {
				continue // check only some versions, because long runs have long lists of effects
			}
			told := map[string]hawser.Effect{}
			err := v.Journals().EffectsAt(id, number, func(e hawser.Effect) error {
				if _, twice := told[e.ID]; twice {
					t.Errorf("%s@%d: %s is told twice", id, number, e.ID)
				}
				told[e.ID] = e
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			for call, e := range a.effects {
				// A restore may also report an effect that the version already includes, so check
				// only for missing effects.
				got, is := told[call]
				if must := e.state == hawser.EffectOpen || !reflects[call]; must && !is && len(told) < hawser.MaxEffects {
					t.Errorf("%s@%d: nothing is told of %s, which is %v", id, number, call, e.state)
				}
				if is && (got.State != e.state || got.ResultGone != e.gone || got.Result != nil && string(got.Result) != e.result ||
					x.first == 0 && string(got.Result) != e.result || got.Key != e.key) {
					t.Errorf("%s@%d: %s is told as %+v, and is %+v", id, number, call, got, e)
				}
			}
		}
	}
}

func cmpText(a, b string) int { return slices.Compare([]byte(a), []byte(b)) }

// Below feature level 3, a journal is limited in the number of effects and in the total size of
// their results (guarantee G10). An open effect reserves space for its result. The nesting depth of
// forks that begin effects is also limited. Each limit has its own error, and effects that have
// begun can still finish.
func TestEffects_Bounds(t *testing.T) {
	testutil.SkipUnderRace(t)
	m := open(t, "state", smallEngine(vfs.NewMem()))
	index := uint64(0)
	apply := func(commands ...fsm.Command) []table.Result {
		index++
		out, err := m.Apply([]fsm.Entry{command(index, int64(index)*1e6, commands...)})
		if err != nil {
			t.Fatal(err)
		}
		return out[0].Results
	}
	begin := func(id hawser.AgentID, call string) *effect.BeginEffect {
		return &effect.BeginEffect{Agent: id, ID: call, Nonce: nonce(call), Policy: hawser.OnUnknownAsk}
	}
	large := make([]byte, hawser.MaxEffectResult)
	apply(newSave(agentID("a"), "s", "1"))
	opened := 0
	for ; ; opened++ {
		if err := apply(begin(agentID("a"), fmt.Sprint(opened)))[0].Err; err != nil {
			if !errors.Is(err, hawser.ErrOverloaded) {
				t.Fatal(err)
			}
			break
		}
	}
	if opened != hawser.MaxEffectResults/hawser.MaxEffectResult {
		t.Errorf("%d effects open at once", opened)
	}
	for i := range opened { // each open effect has reserved space, so it can finish with a result of the maximum length
		res := apply(&effect.FinishEffect{Agent: agentID("a"), End: effect.EffectEnd{ID: fmt.Sprint(i), Result: large}})
		if res[0].Err != nil {
			t.Fatal(res[0].Err)
		}
	}
	if err := apply(begin(agentID("a"), "one more"))[0].Err; !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("one more: %v", err)
	}
	apply(newSave(agentID("b"), "s", "1"))
	for i := range hawser.MaxEffects {
		id := fmt.Sprint(i)
		if res := apply(begin(agentID("b"), id), &effect.FinishEffect{Agent: agentID("b"), End: effect.EffectEnd{ID: id}}); res[0].Err != nil || res[1].Err != nil {
			t.Fatal(i, res[0].Err, res[1].Err)
		}
	}
	if err := apply(begin(agentID("b"), "one more"))[0].Err; !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("one more: %v", err)
	}
	again := newSave(agentID("b"), "s2", "2")
	again.Request.Seen = 1
	if res := apply(again, &effect.ForgetEffects{Agent: agentID("b"), Version: 2}, begin(agentID("b"), "one more")); res[1].Pruned != 1000 || !res[1].More || res[2].Err != nil {
		t.Errorf("%+v %v", res[1], res[2].Err)
	}
	last := "f0"
	apply(newSave(agentID(last), "s", "1"), begin(agentID(last), "x"))
	depth := 1
	for ; depth < 100; depth++ {
		next := fmt.Sprint("f", depth)
		res := apply(&history.Fork{Agent: agentID(next), Source: agentID(last), Request: history.Request{Nonce: nonce(next)}}, begin(agentID(next), "x"+next))
		if errors.Is(res[0].Err, hawser.ErrOverloaded) {
			break
		}
		if res[0].Err != nil || res[1].Err != nil {
			t.Fatal(res[0].Err, res[1].Err)
		}
		last = next
	}
	if depth != hawser.MaxForkDepth {
		t.Errorf("forks are %d deep", depth)
	}
	fsm.CheckStore(t, m)
}
