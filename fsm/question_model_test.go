// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/internal/testutil"
)

const askerName, bossName = "asker", "boss"

func questionID(n int) string { return hawser.SessionID{1, byte(n >> 8), byte(n)}.String() }

func nonblocking(id string) inbox.Emission {
	return inbox.Emission{Agent: agentID(bossName), Labels: map[string]string{hawser.LabelAnswerTo: askerName, hawser.LabelQuestion: id}}
}

func withdrawal(id string) inbox.Emission {
	return inbox.Emission{Agent: agentID(bossName), Labels: map[string]string{inbox.LabelWithdraws: id}}
}

// answer returns the save with which a client of any release answers q. It does not consume q.
func (c *crewMachine) answer(q hawser.Message, isManual bool) *history.Save {
	labels := map[string]string{"hawser.answers": q.ID.String()}
	if isManual {
		labels[hawser.LabelManualAnswer] = "true"
	}
	s := c.nextSave(bossName)
	s.Emit = []inbox.Emission{{Agent: agentID(q.Labels[hawser.LabelAnswerTo]), Labels: labels}}
	return s
}

func (c *crewMachine) nextSave(name string) *history.Save {
	s := newSave(agentID(name), "state", "state")
	s.Request = c.request(c.head(name).Number)
	return s
}

func (c *crewMachine) finish(name string) {
	c.t.Helper()
	s := c.nextSave(name)
	s.Labels = map[string]string{"hawser.finished": "true"}
	c.must(s)
}

// waitingIn returns the numbers of the messages that wait for a person.
func waitingIn(m *fsm.Machine) (numbers []uint64) {
	v := must(m.View())
	defer v.Close()
	found, _, err := v.Waiting("default", "", "", 1000)
	for _, w := range must(found, err) {
		numbers = append(numbers, w.Number)
	}
	return numbers
}

// askerState is what a version of the asker knows: the ids that it awaits, and the versions that led to it.
type askerState struct {
	awaited   map[string]bool
	ancestors []uint64
}

// questionModel takes the asker's state as the truth about its questions.
type questionModel struct {
	*crewMachine
	rng    *rand.Rand
	states map[uint64]askerState
	cuts   []*hawser.Cut
	// cutVersions has the asker's version in each cut.
	cutVersions []uint64
	// mayUndoRollback allows a return to an undone version. A question may then stay open needlessly.
	mayUndoRollback bool
}

func (q *questionModel) state() askerState { return q.states[q.head(askerName).Number] }

// advance records that the asker's newest version follows from, and has the given change.
func (q *questionModel) advance(from askerState, change func(awaited map[string]bool)) {
	number := q.head(askerName).Number
	next := askerState{map[string]bool{}, append(slices.Clip(from.ancestors), number)}
	maps.Copy(next.awaited, from.awaited)
	change(next.awaited)
	q.states[number] = next
}

func (q *questionModel) isAwaited(m hawser.Message) bool {
	if id := m.Labels[hawser.LabelQuestion]; id != "" {
		return q.state().awaited[id]
	}
	return m.ID == q.question(askerName, bossName).ID
}

func (q *questionModel) mayReturnTo(version uint64) bool {
	_, exists := q.states[version]
	return exists && (q.mayUndoRollback || slices.Contains(q.state().ancestors, version))
}

func (q *questionModel) check() {
	q.t.Helper()
	var open []uint64
	for _, m := range q.inbox(bossName) {
		isOpen := m.Withdrawn() == ""
		if isAwaited := q.isAwaited(m); isOpen != isAwaited && (isAwaited || !q.mayUndoRollback) {
			q.t.Fatalf("entry %d: %+v: awaited is %t", len(q.entries), m, isAwaited)
		}
		if isOpen && len(open) < 10 {
			open = append(open, m.Number)
		}
	}
	if got := waitingIn(q.m); !slices.Equal(got, open) {
		q.t.Fatalf("entry %d: the messages %v wait, want %v", len(q.entries), got, open)
	}
}

// reply lets a person or a program answer m, and checks what the asker gets.
func (q *questionModel) reply(m hawser.Message, isManual bool) {
	q.t.Helper()
	before, isOpen := len(q.inbox(askerName)), m.Withdrawn() == ""
	s := q.answer(m, isManual)
	s.Consume = []uint64{m.Number}
	if err := q.try(s).Err; (err != nil) != (isManual && !isOpen) || err != nil && hawser.CodeOf(err) != hawser.CodeRefused {
		q.t.Fatalf("the answer to %+v, manual %t: %v", m, isManual, err)
	}
	arrived := q.inbox(askerName)[before:]
	if len(arrived) > 1 || (len(arrived) == 1) != isOpen {
		q.t.Fatalf("the answer to %+v has delivered %+v", m, arrived)
	}
	for _, answer := range arrived {
		id := m.Labels[hawser.LabelQuestion]
		if isDiscarded := answer.Labels["hawser.answers"] != ""; answer.InReplyTo() != id || isDiscarded != (id == "") {
			q.t.Fatalf("the answer to %+v has the labels %v", m, answer.Labels)
		}
	}
}

func (q *questionModel) play(step int) {
	q.t.Helper()
	from, pending, keep := q.state(), q.inbox(bossName), func(map[string]bool) {}
	switch dice := q.rng.IntN(100); {
	case dice < 22:
		q.save(askerName, nil, nonblocking(questionID(step)))
		q.advance(from, func(awaited map[string]bool) { awaited[questionID(step)] = true })
	case dice < 38 && len(pending) > 0:
		id := pending[q.rng.IntN(len(pending))].Labels[hawser.LabelQuestion]
		if id == "" {
			id = questionID(step) // no question has this id
		}
		q.save(askerName, nil, withdrawal(id))
		q.advance(from, func(awaited map[string]bool) { delete(awaited, id) })
	case dice < 48:
		if err := q.ask(q.question(askerName, bossName)); err != nil {
			q.t.Fatal(err)
		}
	case dice < 70 && len(pending) > 0:
		q.reply(pending[q.rng.IntN(len(pending))], q.rng.IntN(2) == 0)
	case dice < 74:
		q.finish(askerName)
		q.advance(from, func(awaited map[string]bool) { clear(awaited) })
	case dice < 82:
		head := q.head(askerName).Number
		if to := head - q.rng.Uint64N(min(head, 8)); to != head && q.mayReturnTo(to) {
			q.must(&history.Rollback{Agent: agentID(askerName), Request: q.request(head), Number: to})
			q.advance(q.states[to], keep)
		}
	case dice < 88:
		members := []string{askerName, bossName}[:1+q.rng.IntN(2)]
		q.cuts, q.cutVersions = append(q.cuts, q.cut(fmt.Sprint(step), members...)), append(q.cutVersions, q.head(askerName).Number)
	case dice < 96 && len(q.cuts) > 0:
		if i := len(q.cuts) - 1 - q.rng.IntN(min(len(q.cuts), 3)); q.mayReturnTo(q.cutVersions[i]) {
			q.must(q.rollback(q.cuts[i]))
			q.advance(q.states[q.cutVersions[i]], keep)
		}
	case dice == 99:
		q.recreateAsker()
	}
}

func (q *questionModel) recreateAsker() {
	q.t.Helper()
	s := q.nextSave(askerName)
	s.Request.Seen = q.must(&history.Delete{Agent: agentID(askerName), Request: q.request(s.Request.Seen)}).Number
	if got := waitingIn(q.m); len(got) > 0 {
		q.t.Fatalf("the messages %v of a deleted asker wait", got)
	}
	s.Request.Nonce = nonce(fmt.Sprint("again", len(q.entries)))
	q.must(s)
	clear(q.states)
	q.advance(askerState{}, func(map[string]bool) {})
}

// Claim: through withdrawals, finishes, deletes, rollbacks and cuts, a question waits for a person exactly
// if its asker's state awaits it. Only then is an answer delivered. Archives and increments keep all that.
func TestQuestions_Model(t *testing.T) {
	testutil.Medium(t)
	for round := range uint64(6) {
		q := &questionModel{
			crewMachine: newCrewMachine(t, fsm.MaxLevel, askerName, bossName), rng: rand.New(rand.NewPCG(testutil.Seed(t), round)),
			states: map[uint64]askerState{}, mayUndoRollback: round%3 == 2,
		}
		q.advance(askerState{}, func(map[string]bool) {})
		for step := range 200 {
			q.play(step)
			q.check()
		}
		fsm.CheckStore(t, q.m)
		checkArchive(t, q.m)
		checkChain(t, q.entries)
		if got, want := waitingIn(restore(t, q.m).m), waitingIn(q.m); !slices.Equal(got, want) {
			t.Errorf("after a restore, the messages %v wait, want %v", got, want)
		}
		batched := open(t, "state", smallEngine(vfs.NewMem()))
		for entries := range slices.Chunk(q.entries, 50) {
			must(batched.Apply(entries))
		}
		if must(batched.Digest(t.Context())) != must(q.m.Digest(t.Context())) {
			t.Error("the state depends on the batches")
		}
	}
}
