// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// KeepFirstTags stores the tags of a message that would have created its recipient, had the recipient not
// been claimed. As with a new agent, the first such message decides.
func (c Inboxes) KeepFirstTags(id hawser.AgentID, tags []string) error {
	if len(tags) == 0 {
		return nil
	}
	box, err := c.inbox(id)
	if err != nil || len(box.firstTags) > 0 {
		return err
	}
	box.firstTags = tags
	c.putInbox(id, box)
	return nil
}

// TakeFirstTags removes and returns the tags that [Inboxes.KeepFirstTags] has stored.
func (c Inboxes) TakeFirstTags(id hawser.AgentID) ([]string, error) {
	box, _, err := c.storedInbox(id)
	if err != nil || len(box.firstTags) == 0 {
		return nil, err
	}
	tags := box.firstTags
	box.firstTags = nil
	c.putInbox(id, box)
	return tags, nil
}

// maxUnstartedWork limits one call of [Inboxes.Unstarted]. Each key costs 1, plus 1 per KiB of its value.
const maxUnstartedWork = 20_000

// UnstartedQuery selects the inboxes of [Inboxes.Unstarted].
type UnstartedQuery struct {
	Namespace string
	// Prefixes must not overlap.
	Prefixes []string
	// From is the cursor that the previous page returned, or empty.
	From string
	// Limit is the max number of results.
	Limit int
}

// Pending describes messages of one sender that wait for an agent without a saved state.
type Pending struct {
	Agent hawser.AgentID
	Tags  []string
	// Sender is the version that sent the oldest of the messages. Its number is 0 if the sender had no version,
	// and its name is empty if no agent has sent the messages.
	Sender hawser.VersionRef
}

// Unstarted returns the pending messages from agents to the recipients with an empty newest version, and all
// pending messages except answers to the recipients without a version. It also returns the cursor of the next
// page, or "" if no inbox remains.
func (c Inboxes) Unstarted(q UnstartedQuery) (found []Pending, cursor string, err error) {
	ranges, err := q.ranges()
	if err != nil {
		return nil, "", err
	}
	root := inboxKey(hawser.AgentID{Namespace: q.Namespace})
	s := unstartedScan{Inboxes: c, limit: q.Limit, next: slices.Concat(root, []byte(q.From))}
	for _, r := range ranges {
		if bytes.Compare(s.next, r.lower) < 0 {
			s.next = r.lower
		}
		for bytes.Compare(s.next, r.upper) < 0 {
			if s.isFull() {
				return s.found, string(s.next[len(root):]), nil
			}
			lower := s.next
			s.next = r.upper // unless visit stops earlier
			if err := c.Scan(lower, r.upper, s.visit); err != nil {
				return nil, "", err
			}
		}
	}
	return s.found, "", nil
}

type keyRange struct{ lower, upper []byte }

// ranges returns the key ranges of the selected inboxes in ascending order.
func (q UnstartedQuery) ranges() (ranges []keyRange, _ error) {
	for _, prefix := range q.Prefixes {
		selection, err := table.Select(q.Namespace, prefix)
		if err != nil || q.Namespace == "" {
			return nil, table.Invalid("list unstarted agents", "invalid namespace or prefix")
		}
		_ = selection.Within(table.PrefixInbox, func(lower, upper []byte) error { // never returns an error
			ranges = append(ranges, keyRange{lower, upper})
			return nil
		})
	}
	slices.SortFunc(ranges, func(a, b keyRange) int { return bytes.Compare(a.lower, b.lower) })
	return ranges, nil
}

// unstartedScan is the state of one call of [Inboxes.Unstarted].
type unstartedScan struct {
	Inboxes
	limit, work int
	found       []Pending
	// next is the key at which the scan continues.
	next []byte
	// The remaining fields describe the recipient of the current message. senders has the names that found
	// already lists for it.
	id         hawser.AgentID
	tags       []string
	floor      uint64
	hasVersion bool
	senders    map[string]bool
}

func (s *unstartedScan) isFull() bool { return len(s.found) >= s.limit || s.work >= maxUnstartedWork }

// visit examines one key. It sets s.next before it stops the scan.
func (s *unstartedScan) visit(key, value []byte) (bool, error) {
	if s.isFull() {
		s.next = bytes.Clone(key)
		return false, nil
	}
	s.work += 1 + len(value)>>10
	ref, _, isMessage := table.SplitRef(key[1:])
	if !isMessage {
		return true, nil
	}
	if ref.Agent != s.id {
		if isUnstarted, err := s.enter(ref.Agent); err != nil || !isUnstarted {
			s.next = table.KeyAfter(append(inboxKey(ref.Agent), 0))
			return false, err
		}
	}
	if ref.Number <= s.floor { // deleted with its agent, but still stored
		return true, nil
	}
	m, err := table.Parse[messageRecord](value)
	if err != nil {
		return false, table.DamagedKey("message", ref.Agent, ref.Number)
	}
	if !s.hasVersion && m.labels[labelAnswers] != "" { // a program has asked under a temporary name, and has read the answer
		return true, nil
	}
	name := m.senderName()
	if !table.ValidPart(name) {
		name = ""
	}
	if (name != "" || !s.hasVersion) && !s.senders[name] { // no other list shows an agent without a version
		s.senders[name] = true
		sender := hawser.VersionRef{Agent: hawser.AgentID{Namespace: s.id.Namespace, Name: name}, Number: m.version}
		s.found = append(s.found, Pending{Agent: s.id, Tags: s.tags, Sender: sender})
	}
	return true, nil
}

// enter makes id the current recipient, and reports whether it has no saved state.
func (s *unstartedScan) enter(id hawser.AgentID) (bool, error) {
	a, err := s.Agent(id)
	if err != nil {
		return false, err
	}
	head, err := s.HeadOf(a)
	if err != nil || (head != nil && head.Size > 0) {
		return false, err
	}
	box, err := s.inbox(id)
	s.id, s.tags, s.floor, s.senders = id, box.firstTags, box.floor, map[string]bool{}
	s.hasVersion = head != nil
	if s.hasVersion {
		s.tags = head.Tags
	}
	return true, err
}
