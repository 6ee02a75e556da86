// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
)

// KeptInboxes describes an agent's inbox at each cut that contains the agent. The agent's
// [KeptMessage] items follow it. Cuts from before feature level 7 are not listed.
type KeptInboxes struct {
	Agent hawser.AgentID
	// Cuts is not empty, and is sorted by revision.
	Cuts []KeptInbox
}

// KeptInbox describes an agent's inbox at one cut.
type KeptInbox struct {
	// Cut is the revision of the cut.
	Cut uint64
	// Count and Bytes are the number and total size of the kept messages.
	Count, Bytes uint64
	// Omitted is set if the messages exceeded a limit, so that none were kept.
	Omitted bool
	// Received is set once the agent has consumed a later message from outside the cut. Sent is set
	// once it has sent a message to an agent outside the cut.
	Received, Sent bool
	// Dropped is set once an operator has dropped one of the kept messages from the inbox.
	Dropped bool
}

// KeptMessage is a copy of a message that was pending at a cut.
type KeptMessage struct {
	// Cut is the revision of the cut.
	Cut uint64
	Message
}

func (*KeptInboxes) itemType() itemType { return typeKeptInboxes }
func (*KeptMessage) itemType() itemType { return typeKeptMessage }

func (k *KeptInboxes) fields(f *fields) {
	f.names(&k.Agent.Namespace, &k.Agent.Name)
	for i := range codec.Items(&f.Fields, 4, &k.Cuts) {
		box := &k.Cuts[i]
		f.counters(&box.Cut, &box.Count, &box.Bytes)
		f.flags(&box.Omitted, &box.Received, &box.Sent, &box.Dropped)
		f.check(i == 0 || box.Cut > k.Cuts[i-1].Cut, "its cuts are not in order")
	}
	f.check(len(k.Cuts) > 0, "it has no cut")
}

func (k *KeptMessage) fields(f *fields) {
	f.counters(&k.Cut)
	k.Message.fields(f)
	f.check(uint64(k.Revision) < k.Cut, "it was sent after its cut")
}
