// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Volume is a number of messages and their total size.
type Volume struct{ Count, Bytes uint64 }

// Plus returns the sum of two volumes.
func (v Volume) Plus(w Volume) Volume { return Volume{v.Count + w.Count, v.Bytes + w.Bytes} }

// Exceeds reports whether v has more messages or more bytes than limit.
func (v Volume) Exceeds(limit Volume) bool { return v.Count > limit.Count || v.Bytes > limit.Bytes }

// maxKept limits the messages that one cut keeps, and those that all cuts keep of one agent. It is part
// of [table.Level7].
var maxKept = Volume{100_000, 128 << 20}

// Kept describes an agent's inbox at one cut. It has the fields of snapshot.KeptInbox.
type Kept struct {
	// Cut is the revision of the cut.
	Cut          uint64
	Count, Bytes uint64
	// Omitted is set if the messages exceeded a limit, so that none were kept.
	Omitted bool
	// Received is set once the agent has consumed a later message from outside the cut. Sent is set
	// once it has sent a message to an agent outside the cut.
	Received, Sent bool
	// Dropped is set once an operator has dropped one of the kept messages from the inbox.
	Dropped bool
}

// keptRecord lists the cuts that contain an agent, oldest first.
type keptRecord struct{ cuts []Kept }

// Fields implements [table.Record].
func (r *keptRecord) Fields(f *table.Fields) {
	f.Format()
	for i := range table.Items(f, 4, &r.cuts) {
		k := &r.cuts[i]
		f.Uint(&k.Cut, &k.Count, &k.Bytes)
		table.Flags(f, &k.Omitted, &k.Received, &k.Sent, &k.Dropped)
	}
	f.Check(len(r.cuts) > 0)
}

// find returns the entry of the cut with the given revision, or nil.
func (r *keptRecord) find(cut uint64) *Kept {
	i, ok := slices.BinarySearchFunc(r.cuts, cut, func(k Kept, cut uint64) int { return cmp.Compare(k.Cut, cut) })
	if !ok {
		return nil
	}
	return &r.cuts[i]
}

func (r *keptRecord) volume() (v Volume) {
	for _, k := range r.cuts {
		v = v.Plus(Volume{k.Count, k.Bytes})
	}
	return v
}

func keptKey(id hawser.AgentID) []byte { return table.AgentKey(nil, table.PrefixKept, id) }

func keptMessageKey(id hawser.AgentID, cut, number uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(keptKey(id), 0), cut), number)
}

// kept returns an empty record for an agent that is in no cut, and for an invalid name.
func (c Inboxes) kept(id hawser.AgentID) (*keptRecord, error) {
	if c.State.Level < table.Level7 || !table.ValidAgent(id) {
		return &keptRecord{}, nil
	}
	value, err := c.Get(keptKey(id))
	if err != nil || value == nil {
		return &keptRecord{}, err
	}
	r, err := table.Parse[keptRecord](value)
	if err != nil {
		return nil, table.DamagedKey("kept inboxes", id, 0)
	}
	return r, nil
}

func (c Inboxes) putKept(id hawser.AgentID, r *keptRecord) {
	if len(r.cuts) == 0 {
		c.Drop(keptKey(id))
		return
	}
	c.Put(keptKey(id), table.Encode(nil, r))
}

// scanKept is like [Inboxes.scan] for the messages that one cut keeps.
func (c Inboxes) scanKept(id hawser.AgentID, cut uint64, yield func(numbered) bool) error {
	return c.scan(id, keptMessageKey(id, cut, 0), keptMessageKey(id, cut+1, 0), yield)
}

// Kept describes an agent's inbox at the cut with the given revision. It returns nil if the cut is from
// before [table.Level7], or if the agent has been deleted since.
func (c Inboxes) Kept(id hawser.AgentID, cut uint64) (*Kept, error) {
	r, err := c.kept(id)
	if err != nil {
		return nil, err
	}
	return r.find(cut), nil
}

// Pending returns the volume of an agent's inbox.
func (c Inboxes) Pending(id hawser.AgentID) (Volume, error) {
	box, err := c.inbox(id)
	return Volume{box.count, box.bytes}, err
}

// Keep copies the pending messages of the agents for the cut that the current command makes.
func (c Inboxes) Keep(agents []*table.Agent) error {
	if c.State.Level < table.Level7 {
		return nil
	}
	var total Volume
	for _, a := range agents {
		r, err := c.kept(a.ID)
		if err != nil {
			return err
		}
		pending, err := c.Pending(a.ID)
		if err != nil {
			return err
		}
		k := Kept{Cut: c.State.Revision, Omitted: total.Plus(pending).Exceeds(maxKept) || r.volume().Plus(pending).Exceeds(maxKept)}
		if !k.Omitted {
			total, k.Count, k.Bytes = total.Plus(pending), pending.Count, pending.Bytes
			if err := c.copyPending(a.ID, k.Cut); err != nil {
				return err
			}
		}
		r.cuts = append(r.cuts, k)
		c.putKept(a.ID, r)
	}
	return nil
}

func (c Inboxes) copyPending(id hawser.AgentID, cut uint64) error {
	var copies []numbered
	err := c.scanPending(id, 0, func(m numbered) bool {
		copies = append(copies, numbered{number: m.number, value: bytes.Clone(m.value)})
		return true
	})
	for _, m := range copies {
		c.PutListed(keptMessageKey(id, cut, m.number), m.value)
	}
	return err
}

// Release removes what a deleted cut has kept of an agent's inbox.
func (c Inboxes) Release(id hawser.AgentID, cut uint64) error {
	r, err := c.kept(id)
	if err != nil || r.find(cut) == nil {
		return err
	}
	r.cuts = slices.DeleteFunc(r.cuts, func(k Kept) bool { return k.Cut == cut })
	c.putKept(id, r)
	return c.dropEach(keptMessageKey(id, cut, 0), keptMessageKey(id, cut+1, 0))
}

// releaseAll removes what any cut has kept of an agent's inbox.
func (c Inboxes) releaseAll(id hawser.AgentID) error {
	r, err := c.kept(id)
	if err != nil || len(r.cuts) == 0 {
		return err
	}
	c.Drop(keptKey(id))
	return c.dropEach(append(keptKey(id), 0), append(keptKey(id), 1))
}

// dropEach removes the values in [lower, upper) one by one, so that the change log has their keys.
func (c Inboxes) dropEach(lower, upper []byte) error {
	var keys [][]byte
	err := c.Scan(lower, upper, func(key, _ []byte) (bool, error) {
		keys = append(keys, bytes.Clone(key))
		return true, nil
	})
	for _, key := range keys {
		c.Drop(key)
	}
	return err
}

// noteDropped sets [Kept].Dropped in each cut that keeps a message.
func (c Inboxes) noteDropped(id hawser.AgentID, number uint64) error {
	r, err := c.kept(id)
	if err != nil || len(r.cuts) == 0 {
		return err
	}
	for i, k := range r.cuts {
		value, err := c.Get(keptMessageKey(id, k.Cut, number))
		if err != nil {
			return err
		}
		r.cuts[i].Dropped = k.Dropped || value != nil
	}
	c.putKept(id, r)
	return nil
}

// noteSent sets [Kept].Sent for the sender of a new message.
func (c Inboxes) noteSent(recipient hawser.AgentID, m *messageRecord) error {
	sender := hawser.AgentID{Namespace: recipient.Namespace, Name: m.senderName()}
	return c.noteContact(sender, recipient, m, func(k *Kept) *bool { return &k.Sent })
}

// noteReceived sets [Kept].Received for the recipient of a consumed message.
func (c Inboxes) noteReceived(recipient hawser.AgentID, m *messageRecord) error {
	sender := hawser.AgentID{Namespace: recipient.Namespace, Name: m.senderName()}
	return c.noteContact(recipient, sender, m, func(k *Kept) *bool { return &k.Received })
}

// noteContact sets a flag in each of an agent's cuts that is older than m and does not contain peer.
func (c Inboxes) noteContact(id, peer hawser.AgentID, m *messageRecord, flag func(*Kept) *bool) error {
	own, err := c.kept(id)
	if err != nil || len(own.cuts) == 0 {
		return err
	}
	peers, err := c.kept(peer)
	if err != nil {
		return err
	}
	isChanged := false
	for i := range own.cuts {
		if k := &own.cuts[i]; !*flag(k) && k.Cut < m.revision && peers.find(k.Cut) == nil {
			*flag(k), isChanged = true, true
		}
	}
	if isChanged {
		c.putKept(id, own)
	}
	return nil
}
