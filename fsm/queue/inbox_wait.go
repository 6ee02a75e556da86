// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"bytes"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level11] and must not change.
const (
	// MaxWoken is the max number of agents in one [WakeSenders].
	MaxWoken = 256
	// maxWaitChain is the max number of waits that [AwaitInbox] follows in its search for a cycle.
	maxWaitChain = 64
)

// InboxWait describes an agent whose step was given up for a full inbox. The zero value means no wait.
type InboxWait struct {
	// Recipient is the name of the inbox's agent, in the waiting agent's namespace.
	Recipient string
	Need      inbox.Space
	// Since is the time at which the wait began.
	Since int64
	// firstMessage is the number of the waiting agent's own oldest message, or 0. The wait ends if that message
	// is dropped, because the next step is then a different one.
	firstMessage uint64
}

// Fields implements [table.Record].
func (w *InboxWait) Fields(f *table.Fields) {
	f.String(&w.Recipient)
	f.Uint(&w.Need.Messages, &w.Need.Bytes, &w.firstMessage)
	f.Int63(&w.Since)
}

// IsZero reports whether w describes no wait.
func (w *InboxWait) IsZero() bool { return w.Recipient == "" }

// AwaitInbox keeps a claimed agent from further steps until a [WakeSenders] names it, or until it gets a version
// that is not a commit. It counts no failure, does nothing for an agent in no queue, and does not change the
// revision.
//
// Invariant: the waits form no cycle. If the recipient waits for the agent, directly or through other agents,
// the command ends those waits and postpones the agent by Delay instead.
type AwaitInbox struct {
	Agent     hawser.AgentID
	Fence     uint64
	Recipient string
	Need      inbox.Space
	Delay     time.Duration
}

// Fields implements [table.Record].
func (c *AwaitInbox) Fields(f *table.Fields) {
	f.Agent(&c.Agent)
	f.String(&c.Recipient)
	f.Uint(&c.Fence, &c.Need.Messages, &c.Need.Bytes)
	f.Int63((*int64)(&c.Delay))
}

// Apply implements fsm.Command.
func (c *AwaitInbox) Apply(tx *table.Tx) (table.Result, error) {
	const op = "postpone"
	if !table.ValidAgent(c.Agent) || !table.ValidPart(c.Recipient) || c.Fence == 0 || !c.Need.FitsOneSave() || c.Delay > MaxDelay {
		return tx.Refuse(table.Invalid(op, "invalid name, fence, delay or size of the messages"))
	}
	a, err := tx.Agent(c.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if _, refusal, err := (claim.Claims{Tx: tx}).Authorise(op, a, claim.Authority{Fence: c.Fence}); err != nil || refusal != nil {
		return tx.RefuseOr(refusal, err)
	}
	x := Index{Tx: tx}
	if vote, err := x.voteEntry(a); err != nil || vote.isRunning {
		return tx.RefuseOr(table.Invalid(op, "a claim for votes runs no step, so it cannot wait for an inbox"), err)
	}
	mayWait, err := x.breakCycle(c.Agent, c.Recipient)
	if err != nil {
		return table.Result{}, err
	}
	own, err := inbox.Inboxes{Tx: tx}.Backlog(c.Agent)
	if err != nil {
		return table.Result{}, err
	}
	now := max(tx.State.Time, 1)
	_, err = x.refresh(c.Agent, func(a *attempts) {
		a.isPostponed = true
		if mayWait {
			a.notBefore = now
			a.wait = InboxWait{Recipient: c.Recipient, Need: c.Need, Since: now, firstMessage: own.First}
		} else {
			a.notBefore = now + int64(c.Delay)
			a.wait = InboxWait{}
		}
	})
	return tx.Result(), err
}

// breakCycle reports whether an agent can wait for a recipient without closing a cycle. If it cannot,
// breakCycle ends the waits that lead from the recipient to the agent.
func (x Index) breakCycle(id hawser.AgentID, recipient string) (mayWait bool, err error) {
	var chain []hawser.AgentID
	for name := recipient; name != id.Name; {
		if len(chain) == maxWaitChain {
			return false, nil
		}
		next := hawser.AgentID{Namespace: id.Namespace, Name: name}
		e, err := x.entry(next)
		if err != nil || e.wait.IsZero() {
			return true, err
		}
		chain = append(chain, next)
		name = e.wait.Recipient
	}
	for _, member := range chain {
		if err := x.endWait(member); err != nil {
			return false, err
		}
	}
	return false, nil
}

// WakeSenders ends the waits of agents for an inbox. The leader chooses them. The command ignores agents
// that do not wait, and does not change the revision.
type WakeSenders struct{ Agents []hawser.AgentID }

// Fields implements [table.Record].
func (c *WakeSenders) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &c.Agents) {
		f.Agent(&c.Agents[i])
	}
}

// Apply implements fsm.Command.
func (c *WakeSenders) Apply(tx *table.Tx) (table.Result, error) {
	if len(c.Agents) > MaxWoken {
		return tx.Refuse(table.Invalid("wake senders", "too many agents"))
	}
	for _, id := range c.Agents {
		if !table.ValidAgent(id) {
			continue
		}
		if err := (Index{Tx: tx}).endWait(id); err != nil {
			return table.Result{}, err
		}
	}
	return tx.Result(), nil
}

// endWait ends an agent's wait, if it has one. It edits the step entry directly, because [Index.refresh]
// would edit the vote entry during a vote claim.
func (x Index) endWait(id hawser.AgentID) error {
	old, err := x.entry(id)
	if err != nil || old.wait.IsZero() {
		return err
	}
	e := old
	e.wait = InboxWait{}
	x.Touch(table.Touched{ID: id})
	return x.replace(familyEntry, id, old, e, 0)
}

// waitKey returns the key of an agent in the list of its recipient's senders.
func waitKey(id hawser.AgentID, w *InboxWait) []byte {
	return slot{w.Since, id.Name}.in(keyOf(familySender, id.Namespace, w.Recipient))
}

// listWait replaces an agent's wait in the lists of senders.
func (x Index) listWait(id hawser.AgentID, old, w *InboxWait) {
	if *old == *w {
		return
	}
	if !old.IsZero() {
		x.Drop(waitKey(id, old))
	}
	if !w.IsZero() {
		x.PutListed(waitKey(id, w), table.Encode(nil, &needRecord{w.Need}))
	}
}

// needRecord is the value in a list of senders.
type needRecord struct{ inbox.Space }

// Fields implements [table.Record].
func (n *needRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&n.Messages, &n.Bytes)
}

// InboxWaitOf returns the wait of an agent, which is zero if it has none.
func (x Index) InboxWaitOf(a *table.Agent) (InboxWait, error) {
	if !a.Indexed {
		return InboxWait{}, nil
	}
	e, err := x.entry(a.ID)
	return e.wait, err
}

// AwaitedInboxes returns the agents for whose inboxes other agents wait.
func (x Index) AwaitedInboxes() (recipients []hawser.AgentID, err error) {
	all := keyOf(familySender)
	for from := all; from != nil && err == nil; {
		lower := from
		from = nil
		err = x.Scan(lower, table.KeyAfter(all), func(key, _ []byte) (bool, error) {
			parts := bytes.SplitN(key[len(all):], []byte{0}, 3)
			if len(parts) != 3 {
				return false, damaged(key)
			}
			id := hawser.AgentID{Namespace: string(parts[0]), Name: string(parts[1])}
			recipients = append(recipients, id)
			from = table.KeyAfter(keyOf(familySender, id.Namespace, id.Name))
			return false, nil
		})
	}
	return recipients, err
}

// Sender is an agent that waits for an inbox.
type Sender struct {
	ID   hawser.AgentID
	Need inbox.Space
}

// SendersWithin returns up to [MaxWoken] agents that wait for a recipient, and whose messages together fit into
// room. It prefers those that have waited longest, and skips those that need too much.
func (x Index) SendersWithin(recipient hawser.AgentID, room inbox.Space) (senders []Sender, err error) {
	if room.Messages == 0 {
		return nil, nil
	}
	list := keyOf(familySender, recipient.Namespace, recipient.Name)
	err = x.scanList(list, slot{}, never, func(s slot, value []byte) (bool, error) {
		var need needRecord
		if table.Decode(value, &need) != nil {
			return false, damaged(s.in(list))
		}
		if room.Holds(need.Space) {
			senders = append(senders, Sender{hawser.AgentID{Namespace: recipient.Namespace, Name: s.name}, need.Space})
			room = room.Minus(need.Space)
		}
		return room.Messages > 0 && len(senders) < MaxWoken, nil
	})
	return senders, err
}

// HasStepDue reports whether an agent is claimed, or is due by the time now and waits for no inbox.
func (x Index) HasStepDue(id hawser.AgentID, now time.Time) (bool, error) {
	e, err := x.entry(id)
	return e.exists() && e.wait.IsZero() && e.time <= now.UnixNano(), err
}
