// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import "github.com/hawserdb/hawser"

// Space is an amount of an inbox's capacity.
type Space struct{ Messages, Bytes uint64 }

// Holds reports whether need fits into s.
func (s Space) Holds(need Space) bool { return need.Messages <= s.Messages && need.Bytes <= s.Bytes }

// Minus returns the part of s that is left beside used.
func (s Space) Minus(used Space) Space {
	return Space{s.Messages - min(s.Messages, used.Messages), s.Bytes - min(s.Bytes, used.Bytes)}
}

// FitsOneSave reports whether s is the size of the messages that a valid save can send.
func (s Space) FitsOneSave() bool {
	return s.Messages > 0 && Space{maxEmitted, maxEmittedBytes}.Holds(s)
}

// SpaceFor returns the space that the emissions of a save need in one recipient's inbox.
func SpaceFor(recipient hawser.AgentID, emit []Emission) Space {
	var need Space
	for _, e := range emit {
		if e.Agent == recipient && e.Labels[LabelWithdraws] == "" {
			need.Messages++
			need.Bytes += messageSize(e.Labels, e.Payload)
		}
	}
	return need
}

// Free returns the unused capacity of an agent's inbox.
func (c Inboxes) Free(id hawser.AgentID) (Space, error) {
	box, _, err := c.storedInbox(id)
	return Space{maxInbox, maxInboxBytes}.Minus(Space{box.count, box.bytes}), err
}
