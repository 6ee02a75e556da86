// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// messageChecker counts the stored inbox and session records.
type messageChecker struct {
	inboxes  map[hawser.AgentID]bool
	messages map[hawser.AgentID]uint64
	// sessions is the actual number of sessions per namespace, and counted is the stored counter.
	sessions, counted map[string]uint64
}

func newMessageChecker() messageChecker {
	return messageChecker{inboxes: map[hawser.AgentID]bool{}, messages: map[hawser.AgentID]uint64{}, sessions: map[string]uint64{}, counted: map[string]uint64{}}
}

func (x *messageChecker) value(key, value []byte) error {
	if key[0] == table.PrefixKept { // see checkKept
		return nil
	}
	if key[0] == table.PrefixSession {
		namespace, _, isSession := bytes.Cut(key[1:], []byte{0})
		if isSession {
			var instance string
			var ended, evicted, asks, isTimed bool
			f := table.Decoder(value)
			f.Format()
			f.String(&instance)
			table.Flags(&f, &ended, &evicted, &asks, &isTimed)
			if !evicted {
				x.sessions[string(namespace)]++
			}
			return nil
		}
		f, n := table.Decoder(value), uint64(0)
		f.Format()
		f.Uint(&n)
		namespace, _, _ = bytes.Cut(namespace, []byte{1}) // remove the identity from the key, because sessions that are counted for an identity also count toward its namespace
		x.counted[string(namespace)] += n
		return f.End()
	}
	if message, _, ok := table.SplitRef(key[1:]); ok {
		x.messages[message.Agent]++
	} else if id, ok := table.SplitAgentKey(key); ok { // a key that names neither a message nor an agent holds the message number at which a namespace's new inboxes start
		x.inboxes[id] = true
	}
	return nil
}

// checkMessages checks the counters of inboxes and sessions, and that any other stored message
// awaits reclamation.
func (k *checker) checkMessages() {
	k.t.Helper()
	x := &k.message
	for id := range x.inboxes {
		in, err := k.v.Inboxes().List(id, 0, math.MaxInt, math.MaxInt)
		if err != nil {
			k.t.Fatal(err)
		}
		size := 0
		for _, m := range in.Messages {
			size += len(m.Payload)
			delete(m.Labels, hawser.LabelWithdrawn) // it is not stored
			for key, value := range m.Labels {
				size += len(key) + len(value)
			}
		}
		k.equal([]uint64{in.Count, in.Bytes}, []uint64{uint64(len(in.Messages)), uint64(size)}, "%s: messages, bytes", id)
		_, garbage, err := k.v.Inboxes().Left(id)
		k.equal(err == nil && (garbage || in.Count == x.messages[id]), true, "%s: %d messages, %d are stored", id, in.Count, x.messages[id])
		_, known := k.agents[id]
		k.equal(known || in.Count == 0, true, "%s has messages and is no agent", id)
	}
	for id := range x.messages {
		k.equal(x.inboxes[id], true, "%s has messages: an inbox", id)
	}
	k.equal(x.counted, x.sessions, "sessions")
	if !k.v.State.Importing {
		k.checkKept()
	}
}

// checkKept checks that only existing cuts keep messages, and only of agents that exist.
func (k *checker) checkKept() {
	k.t.Helper()
	isCut := map[uint64]bool{}
	check := func(item snapshot.Item) error {
		switch item := item.(type) {
		case *snapshot.Cut:
			isCut[item.Revision] = true
		case *snapshot.KeptInboxes:
			k.equal(k.agents[item.Agent].Live != 0, true, "%s has kept inboxes: exists", item.Agent)
			for _, box := range item.Cuts {
				k.equal(isCut[box.Cut], true, "%s: the cut at %d exists", item.Agent, box.Cut)
			}
		case *snapshot.KeptMessage:
			kept, err := k.v.Inboxes().Kept(item.Agent, item.Cut)
			k.equal(kept != nil, true, "%s: kept message %d has a cut", item.Agent, item.Number)
			return err
		}
		return nil
	}
	if err := errors.Join(k.v.Cuts().Export("", check), k.v.Inboxes().ExportKept(table.Selection{}, check)); err != nil {
		k.t.Fatal(err)
	}
}
