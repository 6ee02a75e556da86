// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txn_test

import (
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/txn"
)

// clock lists the times that matter for a deadline of 20: before it, at it and after it.
var clock = [...]int64{10, 20, 30}

// Claim: the following holds for every interleaving of inputs to one or two transactions of up to
// three agents. Each step satisfies oracle_test.go, and its actions satisfy model_test.go. Retries
// change nothing, and yes votes alone always lead to a decision. Method: for every test
// configuration (shape), the test visits each reachable model state (world) once and tries every
// input in it.
func TestStep_AllInterleavings(t *testing.T) {
	testutil.Medium(t)
	all := shapes()
	visited := make([]int, len(all))
	t.Run("shapes", func(t *testing.T) {
		for i, s := range all {
			t.Run(s.String(), func(t *testing.T) {
				t.Parallel()
				e := newExplorer(t, s)
				e.explore()
				e.checkReached()
				e.checkRepeats()
				visited[i] = len(e.worlds)
				t.Logf("%d worlds with %d states of transactions, %d steps", len(e.worlds), len(e.txns)-1, e.steps)
			})
		}
	})
	total := 0
	for _, n := range visited {
		total += n
	}
	t.Logf("%d worlds of %d shapes", total, len(all))
	if total < minWorlds {
		t.Errorf("only %d worlds were visited, %d or more are known", total, minWorlds)
	}
}

// minWorlds is a lower bound on the total number of model states that the test must visit. A lower
// count means that the exploration misses states.
const minWorlds = 800_000

// shapes returns the test configurations to explore, each with automatic and with manual commit. A
// configuration is either one transaction of one to three agents, or a pair of transactions whose
// agents are the same, in opposite order, overlapping or disjoint. Single transactions cover all
// combinations of agents that need not acknowledge, that restart, and that are resolved by an
// operator. Pairs cover only some combinations, to bound the state space.
func shapes() (all []shape) {
	for _, agents := range []string{"a", "ab", "abc"} {
		for _, manual := range []bool{false, true} {
			for quiet := range 1 + len(agents) {
				all = append(all, shape{plans: []plan{{agents, manual, agents[:quiet], 20}}, restarts: agents[:min(2, len(agents))], gone: agents})
			}
		}
	}
	for _, pair := range []struct {
		first, second, quiet, restarts, gone string
		deadlines                            [2]int64
	}{
		{"a", "a", "", "a", "a", [2]int64{20, 20}},
		{"a", "b", "", "ab", "ab", [2]int64{20, 20}},
		{"ab", "ba", "", "a", "b", [2]int64{20, 30}},
		{"ab", "ba", "b", "b", "a", [2]int64{30, 20}},
		{"ab", "bc", "", "b", "b", [2]int64{20, 20}},
		{"abc", "b", "a", "b", "b", [2]int64{20, 30}},
		{"abc", "cba", "b", "a", "c", [2]int64{20, 30}},
	} {
		for manual := range 4 {
			all = append(all, shape{restarts: pair.restarts, gone: pair.gone, plans: []plan{
				{pair.first, manual&1 != 0, pair.quiet, pair.deadlines[0]},
				{pair.second, manual&2 != 0, "", pair.deadlines[1]},
			}})
		}
	}
	return all
}

// checkDecidable fails the test on a deadlock. A model state is deadlocked if some transaction
// stays undecided although all participants vote yes and all initiators commit.
func (e *explorer) checkDecidable(w world) {
	from := w
	for progress := true; progress; {
		progress = false
		for i, number := range w.txns {
			if number == 0 || e.txns[number].State.Decided() {
				continue
			}
			for n, in := range e.inputs[i] {
				b, vote := in.(txn.Ballot)
				d, decide := in.(txn.Decide)
				if vote && b.Yes && e.mayVote(w, i, b) || decide && d.Commit {
					was := w
					if err := e.perform(&w, move{input, int8(i), int8(n)}); err != nil {
						e.fail(from, move{input, int8(i), int8(n)}, err)
					}
					progress = progress || w != was
				}
			}
		}
	}
	for i, number := range w.txns {
		if t := &e.txns[number]; number != 0 && !t.State.Decided() {
			e.fail(from, move{kind: agree}, fmt.Errorf("t%d can not be decided any more: %+v", i+1, t))
		}
	}
}

// checkRepeats fails the test if retrying an accepted input ever has an effect. It checks the two
// cases of a proof by induction: (a) an immediate retry has no effect, and (b) an input without an
// effect still has no effect after any other step. An abort due to the deadline does not count as
// an effect of the retry.
func (e *explorer) checkRepeats() {
	for known := -1; known != e.steps; { // until no new steps are discovered
		known = e.steps
		for n := 1; n < len(e.txns); n++ {
			e.checkRepeatsOf(n)
		}
	}
}

func (e *explorer) checkRepeatsOf(number int) {
	asked := e.asked(number)
	var taken []question // inputs that had no effect
	for _, q := range asked {
		if a := e.answer(q); a.err == nil && a.txn == number {
			taken = append(taken, q)
		}
	}
	for _, q := range asked {
		a := e.answer(q)
		if a.err == nil {
			e.checkNothingDone(q, q, a.txn) // an immediate retry must have no effect
		}
		for _, before := range taken {
			if a.txn != number && before.clock <= q.clock {
				e.checkNothingDone(q, before, a.txn) // an input that had no effect before this step must have no effect after it either
			}
		}
	}
}

// asked returns the inputs, with their times, that the explorer has tried on the transaction state
// with the given number.
func (e *explorer) asked(number int) (all []question) {
	for i, a := range e.answers[number] {
		if a != nil {
			all = append(all, question{number, i / len(clock), i % len(clock)})
		}
	}
	return all
}

func (e *explorer) answer(q question) *answer { return e.answers[q.txn][q.input*len(clock)+q.clock] }

// checkNothingDone retries an input on the transaction state with the given number. The parameter
// asked is the input to retry, and after is the input that led to that state. checkNothingDone
// fails the test if the retry has an effect, at the time of that last input or at any later time.
func (e *explorer) checkNothingDone(after, asked question, number int) {
	t := &e.txns[number]
	i := 0
	if t.ID.ID == "t2" {
		i = 1
	}
	for at := after.clock; at < len(clock); at++ {
		if !t.State.Decided() && clock[at] >= t.Deadline {
			break
		}
		a, err := e.step(question{number, asked.input, at}, i)
		if err != nil || a.txn != number || len(a.actions) > 0 || a.err != nil {
			e.t.Fatalf("%#v came again at %d to %+v and gave %+v, %v, %v (%v)",
				e.inputs[i][asked.input], clock[at], t, e.txns[a.txn], a.actions, a.err, err)
		}
	}
}

// checkReached fails the test unless the exploration reached every possible outcome of each
// transaction, so that the test cannot pass vacuously.
func (e *explorer) checkReached() {
	type fate struct {
		id    string
		state hawser.TxnState
		done  bool
		kept  bool
	}
	reached := map[fate]bool{}
	for i := range e.txns[1:] {
		t := &e.txns[1+i]
		reached[fate{t.ID.ID, t.State, t.Done(), t.Kept()}] = true
	}
	for i, p := range e.plans {
		want := []fate{{state: hawser.TxnPending}, {state: hawser.TxnCommitted, done: true}, {state: hawser.TxnAborted, done: true}}
		if p.manual {
			want = append(want, fate{state: hawser.TxnPrepared})
		}
		if p.quiet != p.agents {
			want = append(want, fate{state: hawser.TxnCommitted}, fate{state: hawser.TxnCommitted, done: true, kept: true})
		}
		if p.quiet != p.agents && (p.manual || len(p.agents) > 1) { // otherwise the sole participant's yes vote commits at once, so no abort is left to acknowledge
			want = append(want, fate{state: hawser.TxnAborted})
		}
		for _, f := range want {
			if f.id = fmt.Sprintf("t%d", i+1); !reached[f] {
				e.t.Errorf("never reached: %+v", f)
			}
		}
	}
}
