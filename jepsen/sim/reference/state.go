// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package reference

import (
	"fmt"
	"hash/crc32"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// State holds every item that an archive contains, by name. It does not depend on the order of the
// items, nor on the agent after which an archive stores shared data.
type State struct {
	items map[key]value
	// floors and inboxFloors hold the numbers above which each namespace's new agents and inboxes start.
	floors      map[string]snapshot.Floor
	inboxFloors map[string]uint64
}

// key names an item. agent is the agent whose purge removes the item, or zero.
type key struct {
	kind   string
	agent  hawser.AgentID
	name   string
	number uint64
}

// String describes the item.
func (k key) String() string {
	text := k.kind
	if k.name != "" {
		text += fmt.Sprintf(" %q", k.name)
	}
	if k.number != 0 {
		text += fmt.Sprint(" ", k.number)
	}
	if !k.agent.IsZero() {
		text += " of " + k.agent.String()
	}
	return text
}

// value is an encoded item. sum is the checksum of the data to which the item refers: the contents that
// rebuild a version, or the effects that a fork inherits.
type value struct {
	item string
	sum  uint32
}

const kindAgent, kindVersion, kindInbox, kindMessage = "record", "version", "inbox", "message"

const kindTxn, kindTxnLog, kindDecision = "transaction", "transaction log", "decision"

func (k key) isOfInbox() bool { return k.kind == kindInbox || k.kind == kindMessage }

// Len returns the number of items.
func (s *State) Len() int { return len(s.items) + len(s.floors) + len(s.inboxFloors) }

// Read returns the contents of an archive.
func Read(a *snapshot.Archive) (*State, error) {
	access, err := a.Access()
	if err != nil {
		return nil, err
	}
	b := newBuilder()
	if err := access.Each(b.add); err != nil {
		return nil, err
	}
	for encoded, err := range a.Encoded() {
		if err != nil {
			return nil, err
		}
		item, err := snapshot.ParseItem(encoded)
		if err == nil {
			err = b.add(item)
		}
		if err != nil {
			return nil, err
		}
	}
	return b.finish(), nil
}

// place locates a keyframe or a delta.
type place struct {
	segment  uint64
	position uint32
}

// builder builds a [State] from the items of an archive, in their order.
type builder struct {
	*State

	// agent, segment and content describe the last items of these types.
	agent   hawser.AgentID
	segment snapshot.Segment
	content place
	// sums holds, for each content, a checksum of it and of the contents that it is based on.
	sums     map[place]uint32
	journals map[uint64]*journal
}

// journal is a journal with its effects, in sequence order. The pieces of a long result form one effect.
type journal struct {
	snapshot.Journal

	effects []effect
}

type effect struct {
	sequence uint64
	value
}

func newBuilder() *builder {
	s := &State{items: map[key]value{}, floors: map[string]snapshot.Floor{}, inboxFloors: map[string]uint64{}}
	return &builder{State: s, sums: map[place]uint32{}, journals: map[uint64]*journal{}}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encode(item snapshot.Item) string { return string(snapshot.AppendItem(nil, item)) }

// add adds an item. It does not retain the item.
func (b *builder) add(item snapshot.Item) error {
	switch item := item.(type) {
	case *snapshot.Floor:
		b.floors[item.Namespace] = *item
	case *snapshot.Agent:
		b.agent = item.ID
		b.put(key{kind: kindAgent, agent: item.ID}, item)
	case *snapshot.Segment:
		b.segment = *item
	case *snapshot.Content:
		b.addContent(item)
	case *snapshot.Part:
		b.sums[b.content] = crc32.Update(b.sums[b.content], castagnoli, item.Data)
	case *snapshot.Version:
		b.items[key{kind: kindVersion, agent: b.agent, number: item.Number}] = value{encode(item), b.sums[place{item.Segment, item.Position}]}
	case *snapshot.Inbox:
		if item.ID.Name == "" {
			b.inboxFloors[item.ID.Namespace] = item.Last
		} else {
			b.put(key{kind: kindInbox, agent: item.ID}, item)
		}
	case *snapshot.TxnLogMarker: // a restored cluster has its own idempotency keys, unless it continues its source
		b.put(key{kind: "marker of the transaction logs"}, &snapshot.TxnLogMarker{Fences: item.Fences, Steps: item.Steps})
	case *snapshot.Journal:
		b.journals[item.Number] = &journal{Journal: *item}
	case *snapshot.Effect:
		return b.addEffect(item)
	default:
		k, err := keyOf(item)
		b.put(k, item)
		return err
	}
	return nil
}

func (b *builder) put(k key, item snapshot.Item) { b.items[k] = value{item: encode(item)} }

// keyOf returns the key of an item that does not depend on other items.
func keyOf(item snapshot.Item) (key, error) {
	switch item := item.(type) {
	case *snapshot.Policy:
		return key{kind: "policy", name: item.Namespace + "/" + item.Prefix}, nil
	case *snapshot.Message:
		return key{kind: kindMessage, agent: item.Agent, number: item.Number}, nil
	case *snapshot.Session:
		return key{kind: "session", name: item.Namespace + "/" + item.ID.String()}, nil
	case *snapshot.Transaction:
		return key{kind: kindTxn, name: item.ID.String(), number: item.BegunAt}, nil
	case *snapshot.TxnLog:
		return key{kind: kindTxnLog, name: item.Namespace}, nil
	case *snapshot.TxnRollback:
		return key{kind: "logged rollback", name: item.Agent.String(), number: item.Made}, nil
	case *snapshot.Decision:
		return key{kind: kindDecision, name: item.ID.String(), number: item.BegunAt}, nil
	case *snapshot.Cut:
		return key{kind: "cut", name: item.Name.String()}, nil
	case *snapshot.KeptInboxes:
		return key{kind: "kept inboxes", agent: item.Agent}, nil
	case *snapshot.KeptMessage:
		return key{kind: "kept message", agent: item.Agent, name: fmt.Sprint("cut at ", item.Cut), number: item.Number}, nil
	case *snapshot.StepCommit:
		return key{kind: "step commit", agent: item.Agent, name: fmt.Sprintf("%x %x", item.Scope, item.Call), number: item.Cut}, nil
	case *snapshot.Token:
		return key{kind: "token", name: fmt.Sprintf("%x", item.ID)}, nil
	case *snapshot.Rule:
		return key{kind: "rule", name: item.Identity + " " + item.Namespace + "/" + item.Prefix}, nil
	case *snapshot.Enforcement:
		return key{kind: "enforcement"}, nil
	}
	return key{}, fmt.Errorf("cannot compare a %T: add it to jepsen/sim/reference", item)
}

func (b *builder) addContent(c *snapshot.Content) {
	var base uint32
	switch {
	case c.Kind == record.Keyframe:
	case c.Position == b.segment.First:
		base = b.sums[place{b.segment.Parent, b.segment.ParentPosition}]
	default:
		base = b.sums[place{c.Segment, c.Position - 1}]
	}
	b.content = place{c.Segment, c.Position}
	b.sums[b.content] = crc32.Update(base, castagnoli, snapshot.AppendItem(nil, c))
}

func (b *builder) addEffect(e *snapshot.Effect) error {
	j := b.journals[e.Journal]
	switch {
	case j == nil || e.Continues && len(j.effects) == 0:
		return fmt.Errorf("effect %q precedes its journal or its first piece", e.ID)
	case e.Continues:
		last := &j.effects[len(j.effects)-1]
		last.sum = crc32.Update(last.sum, castagnoli, e.Result)
	default:
		j.effects = append(j.effects, effect{e.Sequence, value{item: encode(e)}})
	}
	return nil
}

// finish assigns the journals to their agents, and returns the state.
func (b *builder) finish() *State {
	for _, j := range b.journals {
		if j.Owner.IsZero() {
			continue
		}
		b.items[key{kind: "journal", agent: j.Owner}] = value{encode(&j.Journal), b.inherited(j)}
		for _, e := range j.effects {
			b.items[key{kind: "effect", agent: j.Owner, number: e.sequence}] = e.value
		}
	}
	return b.State
}

// inherited returns a checksum of the effects that j inherits.
func (b *builder) inherited(j *journal) (sum uint32) {
	for ; j.Parent != 0; j = b.journals[j.Parent] {
		if b.journals[j.Parent] == nil {
			return math.MaxUint32
		}
		for _, e := range b.journals[j.Parent].effects {
			if e.sequence < j.Position {
				sum = crc32.Update(sum+e.sum, castagnoli, []byte(e.item))
			}
		}
	}
	return sum
}
