// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// maxShownMessages is the max number of messages that a restore returns. A shorter list is the complete
// inbox.
const maxShownMessages = 100

// Messages checks a message pipeline in which each version records the messages that it consumed
// and sent. According to docs/messages.md:
//
//   - An acknowledged message is consumed by exactly one version, or remains in the inbox. A
//     message with an unknown outcome may exist. A refused or unsent message never does.
//   - The messages of a version are sent atomically with the version.
//   - An inbox numbers its messages without gaps.
//   - Every inbox preserves the order of each sender, whether a client or an agent's versions.
//   - A restore returns the messages that are pending at the revision of its response.
//
// Hawser does not guarantee, and Messages does not check, the order of consumption, or that a
// message is still unconsumed by the time its reader saves.
func Messages(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "messages"}
	saves := map[string]history.Op{}
	for _, op := range ops {
		if op.Kind == history.Save {
			saves[op.Value] = op
		}
	}
	for i, node := range slices.Sorted(maps.Keys(final)) {
		p := &pipeline{Verdict: &v, node: node, messages: map[messageKey]*message{}, held: map[slot]messageKey{}}
		p.send(ops, final[node], saves)
		p.consume(final[node], saves)
		p.addRemaining(ops)
		p.checkNoneLost(ops)
		p.checkOrder(ops, final[node], saves)
		if i == 0 { // check the reads against one node only, because [Replicas] checks that the other nodes match
			p.checkReads(ops)
		}
	}
	return v
}

// messageKey identifies a message. Each value is sent to an agent only once.
type messageKey struct{ agent, value string }

// slot is a position in an inbox.
type slot struct {
	agent  string
	number uint64
}

// message holds the known facts about one message.
type message struct {
	messageKey

	// op is the operation that sent the message: a send, or a save whose version exists.
	op      history.Op
	version bool
	// number is the message's inbox position, and sent is the revision at which it was sent. Both
	// are 0 if unknown. by is the version that consumed the message, and consumed is that version's
	// revision.
	number, sent, consumed uint64
	by                     string
	left                   bool
}

func (p *message) outcome() history.Outcome {
	if p.version {
		return history.OK
	}
	return p.op.Outcome
}

// pipeline checks the messages against the final state of one node.
type pipeline struct {
	*Verdict

	node     string
	messages map[messageKey]*message
	held     map[slot]messageKey
}

// send records the messages that clients and versions sent.
func (p *pipeline) send(ops []history.Op, chains map[string]Chain, saves map[string]history.Op) {
	for _, op := range ops {
		if op.Kind == history.Send {
			to := messageKey{op.Agent, op.Value}
			p.messages[to] = &message{messageKey: to, op: op, sent: op.Revision}
			p.setPosition(to, op.Version)
		}
	}
	for _, agent := range slices.Sorted(maps.Keys(chains)) {
		for _, made := range chains[agent] {
			op := saves[made.Value]
			for _, to := range op.Agents {
				to := messageKey{to, made.Value}
				p.messages[to] = &message{messageKey: to, op: op, version: true, sent: made.Revision}
			}
		}
	}
}

// setPosition records the inbox position of a message. It ignores the number 0, which means unknown.
func (p *pipeline) setPosition(is messageKey, number uint64) {
	if number == 0 {
		return
	}
	at := slot{is.agent, number}
	if other, ok := p.held[at]; ok && other != is {
		p.add("node %s: message %d of agent %s is %q and %q", p.node, number, is.agent, other.value, is.value)
	}
	p.held[at] = is
	if m := p.messages[is]; m.number != 0 && m.number != number {
		p.add("node %s: agent %s has one message twice, as %d and %d: %s", p.node, is.agent, m.number, number, describe(m.op))
	} else {
		m.number = number
	}
}

// find returns the record of a message that an operation saw in an inbox. The parameter by holds
// the operation, and number is the message's inbox position. If the message cannot exist, find adds
// a violation and returns nil.
func (p *pipeline) find(is messageKey, number uint64, by history.Op) *message {
	m := p.messages[is]
	switch {
	case m == nil:
		p.add("node %s: no client sent message %d %q: %s", p.node, number, is.value, describe(by))
		return nil
	case m.outcome() == history.Failed:
		p.add("node %s: message %d was rejected (%s): %s", p.node, number, describe(m.op), describe(by))
		return nil
	}
	p.setPosition(is, number)
	return m
}

// consume records the messages that versions consumed.
func (p *pipeline) consume(chains map[string]Chain, saves map[string]history.Op) {
	for _, agent := range slices.Sorted(maps.Keys(chains)) {
		for _, made := range chains[agent] {
			op := saves[made.Value]
			for i, value := range op.Values {
				p.Checked++
				m := p.find(messageKey{agent, value}, op.Numbers[i], op)
				if m == nil {
					continue
				}
				if m.by != "" {
					p.add("node %s: message %q of agent %s is consumed by %q and by %q", p.node, value, agent, m.by, made.Value)
				}
				if m.sent >= made.Revision {
					p.add("node %s: message %q of agent %s is sent at revision %d, and consumed at %d", p.node, value, agent, m.sent, made.Revision)
				}
				m.by, m.consumed = made.Value, made.Revision
			}
		}
	}
}

// addRemaining records the messages that remain in inboxes.
func (p *pipeline) addRemaining(ops []history.Op) {
	for _, op := range ops {
		if op.Kind != history.Left {
			continue
		}
		for i, value := range op.Values {
			m := p.find(messageKey{op.Agent, value}, op.Numbers[i], op)
			if m == nil {
				continue
			}
			if m.left || m.by != "" && m.consumed <= op.Revision {
				p.add("node %s: message %q of agent %s is consumed by %q but still in the inbox, or is in the inbox twice", p.node, value, op.Agent, m.by)
			}
			m.left = true
		}
	}
}

// checkNoneLost checks that no acknowledged message is lost, and that every inbox position belongs to a
// known message.
func (p *pipeline) checkNoneLost(ops []history.Op) {
	read := map[string]bool{}
	for _, op := range ops {
		if op.Kind == history.Left && op.Outcome == history.OK {
			read[op.Agent] = true
		}
	}
	last := map[string]uint64{}
	for _, m := range p.sorted() {
		p.Checked++
		if last[m.agent] = max(last[m.agent], m.number); m.by != "" || m.left || m.outcome() != history.OK {
			continue
		}
		if !read[m.agent] {
			p.Inconclusive = "no client read the remaining inbox of agent " + m.agent
		} else {
			p.add("node %s: message %d to agent %s is lost: %s", p.node, m.number, m.agent, describe(m.op))
		}
	}
	first := floorsOf(ops).message + 1
	for _, agent := range slices.Sorted(maps.Keys(last)) {
		for number := first; number <= last[agent]; number++ {
			if is, ok := p.held[slot{agent, number}]; !ok {
				p.add("node %s: no client saw message %d of agent %s, whose last message is %d", p.node, number, agent, last[agent])
			} else if m := p.messages[is]; read[agent] && m.by == "" && !m.left {
				p.add("node %s: message %d of agent %s is neither consumed nor in the inbox: %s", p.node, number, agent, describe(m.op))
			}
		}
	}
}

// sorted returns the messages ordered by send time.
func (p *pipeline) sorted() []*message {
	return slices.SortedFunc(maps.Values(p.messages), func(a, b *message) int {
		return cmp.Or(cmp.Compare(a.op.Call, b.op.Call), cmp.Compare(a.value, b.value), cmp.Compare(a.agent, b.agent))
	})
}

// checkOrder checks that inboxes preserve the order of each sender.
func (p *pipeline) checkOrder(ops []history.Op, chains map[string]Chain, saves map[string]history.Op) {
	byClient := map[int][]*message{}
	for _, op := range ops {
		if op.Kind == history.Send {
			byClient[op.Client] = append(byClient[op.Client], p.messages[messageKey{op.Agent, op.Value}])
		}
	}
	for _, client := range slices.Sorted(maps.Keys(byClient)) {
		p.ascending(byClient[client])
	}
	for _, agent := range slices.Sorted(maps.Keys(chains)) {
		var sent []*message
		for _, made := range chains[agent] {
			for _, to := range saves[made.Value].Agents {
				sent = append(sent, p.messages[messageKey{to, made.Value}])
			}
		}
		p.ascending(sent)
	}
}

func (p *pipeline) ascending(sent []*message) {
	before := map[string]*message{}
	var newest *message
	for _, m := range sent {
		if last := before[m.agent]; last != nil && m.number != 0 && m.number < last.number {
			p.add("node %s: message %d of agent %s was sent after message %d: %s\n  and before it: %s",
				p.node, m.number, m.agent, last.number, describe(m.op), describe(last.op))
		}
		if newest != nil && m.sent != 0 && m.sent < newest.sent {
			p.add("node %s: sent at revision %d: %s\n  and before it at %d: %s", p.node, m.sent, describe(m.op), newest.sent, describe(newest.op))
		}
		if m.number != 0 {
			before[m.agent] = m
		}
		if m.sent != 0 {
			newest = m
		}
	}
}

// checkReads checks reads of inboxes. A read must return only sent messages, each once and in order. A
// read that comes with a state must return the messages pending at its revision.
func (p *pipeline) checkReads(ops []history.Op) {
	inboxes := map[string][]*message{}
	for _, m := range p.messages {
		if m.sent != 0 && m.outcome() == history.OK {
			inboxes[m.agent] = append(inboxes[m.agent], m)
		}
	}
	for _, op := range ops {
		if op.Kind != history.Receive || op.Outcome != history.OK {
			continue
		}
		p.Checked++
		has := map[string]bool{}
		for i, value := range op.Values {
			if has[value] || i > 0 && op.Numbers[i] <= op.Numbers[i-1] {
				p.add("message %d is repeated or out of order: %s", op.Numbers[i], describe(op))
			}
			has[value] = true
			m := p.find(messageKey{op.Agent, value}, op.Numbers[i], op)
			if m != nil && op.Revision != 0 && (m.sent > op.Revision || m.by != "" && m.consumed <= op.Revision) {
				p.add("message %d was sent at revision %d, and consumed at %d: %s", op.Numbers[i], m.sent, m.consumed, describe(op))
			}
		}
		if op.Revision == 0 || len(op.Values) >= maxShownMessages {
			continue
		}
		for _, m := range inboxes[op.Agent] {
			if !has[m.value] && m.sent <= op.Revision && (m.by == "" || m.consumed > op.Revision) {
				p.add("message %d of revision %d was not delivered: %s", m.number, m.sent, describe(op))
			}
		}
	}
}
