// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"crypto/sha256"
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
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil"
)

// messageModel is a simple model of inboxes and sessions.
type messageModel struct {
	agents   map[string]*messageAgent
	sessions map[hawser.SessionID]*messageSession
	now      int64
	// mayTag is set once the level allows messages that create and tag their recipients.
	mayTag bool
}

type messageAgent struct {
	head, live uint64
	inbox      []uint64 // the numbers of the pending messages, oldest first
	last       uint64
	texts      map[uint64]string
	senders    map[uint64]string // empty for a message that no agent has sent
	tags       []string
	// isUnstarted is set if a message has created the agent, and it has not saved since.
	isUnstarted bool
}

type messageSession struct {
	last     uint64
	text, to string
	number   uint64
	ended    bool
	deadline int64
}

func (m *messageModel) agent(name string) *messageAgent {
	if m.agents[name] == nil {
		m.agents[name] = &messageAgent{texts: map[uint64]string{}, senders: map[uint64]string{}}
	}
	return m.agents[name]
}

func (a *messageAgent) create(tags []string) {
	a.head++
	a.live, a.tags, a.isUnstarted = a.head, tags, true
}

func (a *messageAgent) deliver(text, sender string) uint64 {
	a.last++
	a.inbox = append(a.inbox, a.last)
	a.texts[a.last], a.senders[a.last] = text, sender
	return a.last
}

// send applies a message to the model and returns the expected result. If creation is not nil, the message
// creates a missing recipient with its tags.
func (m *messageModel) send(c *inbox.SendMessage, creation *table.Tags) (code hawser.Code, number uint64) {
	s, a := m.sessions[c.ID.Session], m.agent(c.Agent.Name)
	text := string(c.Payload)
	switch {
	case s == nil || c.ID.Sequence < s.last:
		return hawser.CodeRequestExpired, 0
	case c.ID.Sequence == s.last && s.text == text && s.to == c.Agent.Name:
		return hawser.CodeOK, s.number
	case c.ID.Sequence == s.last:
		return hawser.CodeRequestMismatch, 0
	case c.ID.Sequence > s.last+1:
		return hawser.CodeInvalid, 0
	case s.ended:
		return hawser.CodeRefused, 0
	case a.live == 0 && creation == nil:
		return hawser.CodeNotFound, 0
	case a.live == 0:
		a.create(creation.List)
	}
	s.last, s.text, s.to = c.ID.Sequence, text, c.Agent.Name
	s.number = a.deliver(text, "")
	return hawser.CodeOK, s.number
}

// save returns the error code that the model expects from the message checks of save c. It assumes
// that c is not a retry and that c's expected version matches.
func (m *messageModel) save(c *history.Save) hawser.Code {
	a := m.agent(c.Agent.Name)
	for _, n := range c.Consume {
		if n > a.last {
			return hawser.CodeInvalid
		}
		if !slices.Contains(a.inbox, n) {
			return hawser.CodeMessageGone
		}
	}
	created := map[string][]string{}
	for _, e := range c.Emit {
		if e.Agent == c.Agent || m.agent(e.Agent.Name).live != 0 {
			continue
		}
		tags, isCreated := created[e.Agent.Name]
		if !e.Create && !isCreated {
			return hawser.CodeNotFound
		}
		created[e.Agent.Name] = append(tags, e.Tags...)
	}
	for name, tags := range created {
		m.agent(name).create(slices.Compact(slices.Sorted(slices.Values(tags))))
	}
	a.head++
	a.live, a.isUnstarted = a.head, false
	a.inbox = slices.DeleteFunc(a.inbox, func(n uint64) bool { return slices.Contains(c.Consume, n) })
	for _, e := range c.Emit {
		m.agent(e.Agent.Name).deliver(string(e.Payload), c.Agent.Name)
	}
	return hawser.CodeOK
}

// checkUnstarted compares the tags of all agents, and the messages of those without a save, with the model. It
// reads pages of one result.
func (m *messageModel) checkUnstarted(t *testing.T, machine *fsm.Machine) {
	t.Helper()
	v, err := machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	got, want := map[string]bool{}, map[string]bool{}
	for name, a := range m.agents {
		if found, _ := v.Agent(agentID(name)); found.Version != nil && !slices.Equal(found.Version.Tags, a.tags) {
			t.Fatalf("%s has the tags %q, want %q", name, found.Version.Tags, a.tags)
		}
		for _, number := range a.inbox {
			if a.isUnstarted && a.senders[number] != "" {
				want[name+" from "+a.senders[number]] = true
			}
		}
	}
	q := inbox.UnstartedQuery{Namespace: hawser.DefaultNamespace, Prefixes: []string{"d", "c", "a", "b"}, Limit: 1}
	for isFirst := true; isFirst || q.From != ""; isFirst = false {
		var page []inbox.Pending
		if page, q.From, err = v.Inboxes().Unstarted(q); err != nil {
			t.Fatal(err)
		}
		for _, p := range page {
			got[p.Agent.Name+" from "+p.Sender.Agent.Name] = true
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("the unstarted agents have the messages %v, want %v", got, want)
	}
}

// Sends, saves that consume and emit, deletes and retries match the model, regardless of batching
// and restarts.
func TestMessages_Model(t *testing.T) {
	testutil.Long(t)
	first := testutil.Seed(t)
	for seed := range uint64(4) {
		seed += first
		t.Run(fmt.Sprint(seed), func(t *testing.T) { messageRun(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func messageRun(t *testing.T, rng *rand.Rand) {
	t.Helper()
	model := &messageModel{agents: map[string]*messageAgent{}, sessions: map[hawser.SessionID]*messageSession{}, now: 1e15}
	m := open(t, "state", smallEngine(vfs.NewMem()))
	var entries []fsm.Entry
	var sent []*inbox.SendMessage
	apply := func(c fsm.Command) table.Result {
		t.Helper()
		model.now += rng.Int64N(1e9)
		entries = append(entries, command(uint64(len(entries)+1), model.now, c))
		out, err := m.Apply(entries[len(entries)-1:])
		if err != nil {
			t.Fatalf("%T %+v: %v", c, c, err)
		}
		return out[0].Results[0]
	}
	want := func(c fsm.Command, res table.Result, code hawser.Code) {
		t.Helper()
		if hawser.CodeOf(res.Err) != code {
			t.Fatalf("%T %+v: %v, want %s", c, c, res.Err, code)
		}
	}
	names := []string{"a", "b", "c", "d/e"}
	for i := range 1500 {
		if i == 700 {
			apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
			model.mayTag = true
		}
		model.checkUnstarted(t, m)
		name := names[rng.IntN(len(names))]
		a := model.agent(name)
		session := hawser.SessionID{1, byte(rng.IntN(6))}
		switch n := rng.IntN(100); {
		case n < 5:
			c := &inbox.OpenSession{Namespace: "default", Session: session, Instance: "i", Deadline: model.now + 60e9}
			s := model.sessions[session]
			res := apply(c)
			switch {
			case s == nil:
				model.sessions[session] = &messageSession{deadline: c.Deadline}
				want(c, res, hawser.CodeOK)
			case s.ended:
				want(c, res, hawser.CodeRequestExpired)
			default:
				want(c, res, hawser.CodeOK)
			}
		case n < 6:
			apply(&inbox.CloseSession{Namespace: "default", Session: session})
			if s := model.sessions[session]; s != nil {
				s.ended = true
				if model.now >= s.deadline {
					delete(model.sessions, session)
				}
			}
		case n < 45:
			c := &inbox.SendMessage{Agent: agentID(name), ID: hawser.MessageID{Session: session, Sequence: 1}, Payload: fmt.Appendf(nil, "%d", rng.IntN(1000))}
			if s := model.sessions[session]; s != nil {
				c.ID.Sequence = max(1, s.last+uint64(rng.IntN(12)/5))
			}
			if len(sent) > 0 && rng.IntN(5) == 0 {
				c = sent[len(sent)-1-rng.IntN(min(len(sent), 8))]
			}
			sent = append(sent, c)
			var creation *table.Tags
			var send fsm.Command = c
			if model.mayTag && rng.IntN(2) == 0 {
				creation = randomTags(rng)
				send = &history.SendTagging{SendMessage: *c, Tags: creation.List}
			}
			code, number := model.send(c, creation)
			res := apply(send)
			if want(c, res, code); code == hawser.CodeOK && res.Message.Number != number {
				t.Fatalf("%+v became message %d, want %d", c, res.Message.Number, number)
			}
		case n < 50 && a.live != 0:
			res := apply(&history.Delete{Agent: agentID(name), Request: history.Request{Nonce: nonce(fmt.Sprint(rng.Uint64())), Seen: a.live}})
			if res.Err != nil {
				t.Fatal(res.Err)
			}
			a.head, a.live, a.inbox, a.tags = a.head+1, 0, nil, nil
		case n < 55:
			apply(&history.Reclaim{Agent: agentID(name), Limit: 1 + rng.Uint32N(5)})
		default:
			c := messageSave(rng, model, name, names)
			want(c, apply(c), model.save(c))
		}
	}
	check := func(m *fsm.Machine) {
		t.Helper()
		fsm.CheckStore(t, m)
		model.checkUnstarted(t, m)
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		for name, a := range model.agents {
			in, err := v.Inboxes().List(agentID(name), 0, 1<<20, 1<<30)
			if err != nil || len(in.Messages) != len(a.inbox) || in.Count != uint64(len(a.inbox)) {
				t.Fatalf("%s has %d messages, want %d: %v", name, len(in.Messages), len(a.inbox), err)
			}
			for i, message := range in.Messages {
				if message.Number != a.inbox[i] || string(message.Payload) != a.texts[message.Number] {
					t.Fatalf("%s: message %d %q, want %d %q", name, message.Number, message.Payload, a.inbox[i], a.texts[a.inbox[i]])
				}
			}
		}
	}
	check(m)
	checkArchive(t, m)
	checkChain(t, entries)
	check(restore(t, m).m)
	again := open(t, "state", smallEngine(vfs.NewMem()))
	for left := entries; len(left) > 0; {
		n := min(len(left), 1+rng.IntN(60))
		if _, err := again.Apply(left[:n]); err != nil {
			t.Fatal(err)
		}
		left = left[n:]
	}
	check(again)
	one, err := m.Digest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if other, err := again.Digest(t.Context()); err != nil || one != other {
		t.Errorf("digests %v and %v of the same entries: %v", one, other, err)
	}
}

// messageSave returns a save that sends messages and consumes messages, usually existing ones.
func messageSave(rng *rand.Rand, model *messageModel, name string, names []string) *history.Save {
	a := model.agent(name)
	state := fmt.Sprint(rng.Uint64())
	c := &history.Save{
		Agent: agentID(name), Request: history.Request{Nonce: nonce(state), Seen: a.head},
		SHA256: sha256.Sum256([]byte(state)), Content: record.EncodeKeyframe([]byte(state)),
	}
	for _, n := range a.inbox {
		if rng.IntN(3) == 0 && len(c.Consume) < 50 {
			c.Consume = append(c.Consume, n)
		}
	}
	if rng.IntN(10) == 0 {
		c.Consume = append(c.Consume, 1+rng.Uint64N(a.last+2))
		slices.Sort(c.Consume)
		c.Consume = slices.Compact(c.Consume)
	}
	for range rng.IntN(3) {
		e := inbox.Emission{Agent: agentID(names[rng.IntN(len(names))]), Payload: []byte(state[:4])}
		if model.mayTag && rng.IntN(2) == 0 {
			e.Create, e.Tags = true, randomTags(rng).List
		}
		c.Emit = append(c.Emit, e)
	}
	return c
}

// An agent that has voted in a transaction receives messages but cannot consume them. A vote cannot
// consume messages either. The messages of one save count against the inbox limit together.
func TestMessages_DuringTransaction(t *testing.T) {
	testutil.Long(t)
	m := open(t, "state", smallEngine(vfs.NewMem()))
	index := uint64(0)
	apply := func(c fsm.Command, want hawser.Code) {
		t.Helper()
		index++
		out, err := m.Apply([]fsm.Entry{command(index, 1e15, c)})
		if err != nil {
			t.Fatal(err)
		}
		if res := out[0].Results[0]; hawser.CodeOf(res.Err) != want {
			t.Errorf("%T: %v, want %s", c, res.Err, want)
		}
	}
	session := hawser.SessionID{1}
	id := hawser.TxnID{Namespace: "default", ID: "t"}
	apply(newSave(agentID("a"), "one", "1"), hawser.CodeOK)
	apply(newSave(agentID("b"), "one", "1"), hawser.CodeOK)
	apply(&inbox.OpenSession{Namespace: "default", Session: session, Deadline: 1e15 + 1}, hawser.CodeOK)
	apply(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: session, Sequence: 1}}, hawser.CodeOK)
	apply(&twophase.BeginTxn{ID: id, Participants: []twophase.TxnTask{{Agent: agentID("a")}}, Manual: true, Deadline: 1e15 + 1e9}, hawser.CodeOK)
	vote := &twophase.VoteTxn{ID: id, Agent: agentID("a"), Yes: true, State: newSave(agentID("a"), "two", "2")}
	one := uint64(1)
	vote.State.Expect, vote.State.Consume = &one, []uint64{1}
	apply(vote, hawser.CodeInvalid)
	vote.State.Consume = nil
	apply(vote, hawser.CodeOK)
	apply(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: session, Sequence: 2}}, hawser.CodeOK)
	save := newSave(agentID("a"), "three", "3")
	save.Request.Seen, save.Consume = 1, []uint64{1}
	apply(save, hawser.CodeTxnLocked)
	apply(&twophase.DecideTxn{ID: id, Commit: true}, hawser.CodeOK)
	save.Request.Seen = 2
	apply(save, hawser.CodeOK)

	// The inbox is nearly full. A save that sends more messages than fit must send none.
	sequence := uint64(2)
	for range 10_000 - 2 { // fill the inbox up to one message below its limit; it already holds one message
		sequence++
		apply(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: session, Sequence: sequence}}, hawser.CodeOK)
	}
	full := newSave(agentID("b"), "two", "2")
	full.Request.Seen, full.Emit = 1, []inbox.Emission{{Agent: agentID("a")}, {Agent: agentID("b")}, {Agent: agentID("a")}}
	apply(full, hawser.CodeOverloaded)
	full.Emit = full.Emit[:2]
	apply(full, hawser.CodeOK)
	apply(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: session, Sequence: sequence + 1}}, hawser.CodeOverloaded)
	apply(&history.Delete{Agent: agentID("a"), Request: history.Request{Nonce: nonce("d"), Seen: 3}}, hawser.CodeOK)
	fsm.CheckStore(t, m)
	for range 4 {
		apply(&history.Reclaim{Agent: agentID("a"), Limit: 4000}, hawser.CodeOK)
	}
	fsm.CheckStore(t, m)
	if garbage, err := m.Garbage(0); err != nil || len(garbage) != 0 {
		t.Errorf("%v %v", garbage, err)
	}
}
