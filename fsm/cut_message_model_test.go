// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// crewMachine drives agents that exchange messages and questions.
type crewMachine struct {
	t       *testing.T
	m       *fsm.Machine
	entries []fsm.Entry
	now     int64
}

func newCrewMachine(t *testing.T, level uint32, names ...string) *crewMachine {
	t.Helper()
	c := &crewMachine{t: t, m: open(t, "state", smallEngine(vfs.NewMem())), now: 1e15}
	c.must(&fsm.RaiseLevel{Level: level})
	for _, name := range names {
		c.save(name, nil)
	}
	return c
}

func (c *crewMachine) try(cmd fsm.Command) table.Result {
	c.now += 1e9
	c.entries = append(c.entries, command(uint64(len(c.entries)+1), c.now, cmd))
	return must(c.m.Apply(c.entries[len(c.entries)-1:]))[0].Results[0]
}

func (c *crewMachine) must(cmd fsm.Command) table.Result {
	c.t.Helper()
	res := c.try(cmd)
	if res.Err != nil {
		c.t.Fatalf("%T: %v", cmd, res.Err)
	}
	return res
}

func (c *crewMachine) head(name string) hawser.Version {
	v := must(c.m.View())
	defer v.Close()
	head, _ := v.Version(agentID(name), 0) // zero before the first save
	return head
}

func (c *crewMachine) inbox(name string) []hawser.Message {
	v := must(c.m.View())
	defer v.Close()
	return must(v.Inboxes().List(agentID(name), 0, 1<<20, 1<<30)).Messages
}

func (c *crewMachine) request(seen uint64) history.Request {
	return history.Request{Nonce: nonce(fmt.Sprint(len(c.entries))), Seen: seen}
}

func (c *crewMachine) save(name string, consume []uint64, emit ...inbox.Emission) {
	c.t.Helper()
	s := newSave(agentID(name), "state", "state")
	s.Request, s.Consume, s.Emit = c.request(c.head(name).Number), consume, emit
	c.must(s)
}

func (c *crewMachine) cut(name string, agents ...string) *hawser.Cut {
	c.t.Helper()
	return c.must(&cut.MakeCut{Name: agentID(name), Agents: agents}).Cut
}

func (c *crewMachine) rollback(to *hawser.Cut) *cut.RollbackCut {
	v := must(c.m.View())
	defer v.Close()
	return &cut.RollbackCut{Cut: to.Name, Revision: uint64(to.Revision), Request: c.request(must(v.Cuts().Info(to.Name)).RolledBack)}
}

// question returns the question that an agent asks from its newest version, as a client derives it.
func (c *crewMachine) question(from, to string) *inbox.SendMessage {
	head := c.head(from)
	if head.Resumes != 0 {
		head.Number = head.Resumes
	}
	sum := sha256.Sum256(fmt.Append(nil, from, to, head.Number))
	return &inbox.SendMessage{
		Agent: agentID(to), From: from, ID: hawser.MessageID{Session: hawser.SessionID(sum[:16]), Sequence: 1}, Labels: map[string]string{hawser.LabelAnswerTo: from},
	}
}

func (c *crewMachine) ask(q *inbox.SendMessage) error {
	c.try(&inbox.OpenSession{Namespace: "default", Session: q.ID.Session, Deadline: c.now + 20e9}) // it may be closed
	return c.try(q).Err
}

func (c *crewMachine) check(q *inbox.SendMessage) hawser.Code {
	v := must(c.m.View())
	defer v.Close()
	return hawser.CodeOf(v.Inboxes().CheckQuestion(q))
}

// traces counts the pending copies of a question and of its answer.
func (c *crewMachine) traces(q *inbox.SendMessage) (n int) {
	for _, m := range slices.Concat(c.inbox(q.Agent.Name), c.inbox(q.From)) {
		if m.ID == q.ID || m.Labels["hawser.answers"] == q.ID.String() {
			n++
		}
	}
	return n
}

// handle consumes a message, and answers it if it is a question.
func (c *crewMachine) handle(m hawser.Message) {
	c.t.Helper()
	var answers []inbox.Emission
	if asker := m.Labels[hawser.LabelAnswerTo]; asker != "" {
		answers = append(answers, inbox.Emission{Agent: agentID(asker), Labels: map[string]string{"hawser.answers": m.ID.String()}})
	}
	c.save(m.Agent.Name, []uint64{m.Number}, answers...)
}

func (c *crewMachine) deleteAndUndelete(name string) {
	c.t.Helper()
	c.must(&history.Delete{Agent: agentID(name), Request: c.request(c.head(name).Number), Keep: true})
	c.must(&history.Undelete{Agent: agentID(name)})
}

func hasWarning(a hawser.AgentRollback, text string) bool {
	return strings.Contains(strings.Join(a.Warnings, "\n"), text)
}

// withoutReasons formats messages without the label that depends on their askers.
func withoutReasons(messages []hawser.Message) string {
	for _, m := range messages {
		delete(m.Labels, hawser.LabelWithdrawn)
	}
	return fmt.Sprint(messages)
}

// crewCut is the expected content of a cut.
type crewCut struct {
	*hawser.Cut
	members []string
	pending map[string][]hawser.Message
	// deleted has the members that were deleted since, and received those that consumed an outsider's message.
	deleted, received map[string]bool
}

// rollBack rolls back to k, and checks the inboxes and the report.
func (k *crewCut) rollBack(c *crewMachine) {
	c.t.Helper()
	want := map[string][]hawser.Message{}
	for _, name := range k.members {
		if !k.deleted[name] {
			want[name] = slices.Clone(k.pending[name])
		}
		for _, m := range c.inbox(name) {
			if m.Revision > k.Revision && !slices.Contains(k.members, m.From.Agent.Name) {
				want[name] = append(want[name], m)
			}
		}
	}
	cmd := c.rollback(k.Cut)
	for _, a := range slices.Concat(c.must(cmd).Rollback.Agents, c.must(cmd).Rollback.Agents) { // a retry has the warnings too
		name := a.Agent.Name
		if got := c.inbox(name); withoutReasons(got) != withoutReasons(want[name]) {
			c.t.Fatalf("inbox of %s:\n got %v\nwant %v", name, got, want[name])
		}
		isLost, isReceived := hasWarning(a, "may have lost"), hasWarning(a, "from outside")
		switch {
		case isLost && !k.deleted[name], !isLost && k.deleted[name] && len(k.pending[name]) > 0,
			k.received[name] && !isReceived && !isLost, isReceived && !k.received[name] && len(k.deleted) == 0:
			c.t.Fatalf("warnings of %s: %q, in %+v", name, a.Warnings, k)
		}
	}
}

// Claim: with overlapping cuts, rollbacks in any order and deletes, each inbox returns to its cut, and
// a question is delivered exactly if it is missing. Archives and increments keep all that.
func TestCutMessages_Model(t *testing.T) {
	testutil.Medium(t)
	for round := range uint64(3) {
		c := playCrew(t, rand.New(rand.NewPCG(testutil.Seed(t), round)), round > 0)
		fsm.CheckStore(t, c.m)
		checkArchive(t, c.m)
		checkChain(t, c.entries)
		batched := open(t, "state", smallEngine(vfs.NewMem()))
		for entries := range slices.Chunk(c.entries, 50) {
			must(batched.Apply(entries))
		}
		if must(batched.Digest(t.Context())) != must(c.m.Digest(t.Context())) {
			t.Error("the state depends on the batches")
		}
	}
}

// playCrew plays random commands. With outsiders, a question can return to its recipient while the asker,
// who was not rolled back, still has the first answer.
func playCrew(t *testing.T, rng *rand.Rand, hasOutsiders bool) *crewMachine {
	t.Helper()
	names := []string{"a", "b", "c"}
	c := newCrewMachine(t, fsm.MaxLevel, names...)
	groups := [][]string{names}
	if hasOutsiders {
		groups = append(groups, names[:2], names[1:])
	}
	var cuts []*crewCut
	for step := range 700 {
		i := rng.IntN(len(names))
		name, other := names[i], names[(i+1)%len(names)]
		q, pending := c.question(name, other), c.inbox(name)
		switch dice := rng.IntN(100); {
		case dice < 8:
			c.save(name, nil, inbox.Emission{Agent: agentID(other), Payload: fmt.Append(nil, step)})
		case dice < 40:
			before := c.traces(q)
			if got := c.check(q); (got == hawser.CodeOK) != (before > 0) || before > 1 && !hasOutsiders {
				t.Fatalf("step %d: the check gives %s for %d copies", step, got, c.traces(q))
			}
			if err := c.ask(q); err != nil || c.traces(q) != max(before, 1) {
				t.Fatalf("step %d: %d copies of a question: %v", step, c.traces(q), err)
			}
		case dice < 75 && len(pending) > 0:
			m := pending[rng.IntN(len(pending))]
			c.handle(m)
			if rng.IntN(4) > 0 { // otherwise the asker has crashed after its save
				c.must(&inbox.CloseSession{Namespace: "default", Session: q.ID.Session})
			}
			for _, k := range cuts {
				k.received[name] = k.received[name] || m.Revision > k.Revision && !slices.Contains(k.members, m.From.Agent.Name)
			}
		case dice < 85:
			cuts = addCrewCut(c, cuts, fmt.Sprint(step), groups[rng.IntN(len(groups))])
		case dice < 87:
			c.deleteAndUndelete(name)
			for _, k := range cuts {
				k.deleted[name] = true
			}
		case len(cuts) > 0:
			cuts[rng.IntN(len(cuts))].rollBack(c)
		}
	}
	return c
}

// addCrewCut makes a cut, and deletes the oldest if there are many.
func addCrewCut(c *crewMachine, cuts []*crewCut, name string, members []string) []*crewCut {
	k := &crewCut{c.cut(name, members...), members, map[string][]hawser.Message{}, map[string]bool{}, map[string]bool{}}
	for _, member := range members {
		k.pending[member] = c.inbox(member)
	}
	if len(cuts) == 4 {
		c.must(&cut.DeleteCut{Cut: cuts[0].Name, Revision: uint64(cuts[0].Revision)})
		cuts = cuts[1:]
	}
	return append(cuts, k)
}
