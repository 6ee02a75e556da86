// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level1] and must not change.
const (
	maxMessage      = 64 << 10
	maxConsumed     = 100
	maxEmitted      = 100
	maxEmittedBytes = 96 << 10
	maxInbox        = 10_000
	maxInboxBytes   = 64 << 20
	maxMessageLabel = 64
)

// Inboxes provides access to messages and sessions, in a batch with its pending changes or in a
// view.
type Inboxes struct{ *table.Tx }

// inboxRecord is the stored form of an inbox, without the messages.
type inboxRecord struct {
	// last is the highest message number ever assigned. It never decreases.
	last uint64
	// first is the number of the oldest message, or last+1 if the inbox is empty.
	first uint64
	// count and bytes are the number and total size of the messages.
	count, bytes uint64
	// Messages with numbers up to floor were deleted with their agent. The storage of messages with
	// numbers up to cleared has been freed. Invariant: cleared <= floor < first <= last+1.
	floor, cleared uint64
	// reset is the revision of the last rollback to a cut, or 0. It is stored from
	// [table.Level7] on.
	reset uint64
	// firstTags are the tags for the agent's first version; see [Inboxes.KeepFirstTags]. They are stored
	// from [table.Level11] on.
	firstTags []string
}

// Fields implements [table.Record].
func (r *inboxRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&r.last, &r.first, &r.count, &r.bytes, &r.floor, &r.cleared)
	if f.More(r.reset != 0 || len(r.firstTags) > 0) {
		f.Uint(&r.reset)
		if f.More(len(r.firstTags) > 0) {
			table.TagList(f, &r.firstTags)
			f.Check(len(r.firstTags) > 0)
		}
		f.Check(r.reset != 0 || len(r.firstTags) > 0)
	}
	f.Check(r.cleared <= r.floor && r.floor < r.first && r.first <= r.last+1 && r.count <= r.last+1-r.first)
}

// startInbox returns the inbox of an agent that never got a message. Its message numbers start
// above floor.
func startInbox(floor uint64) inboxRecord {
	return inboxRecord{last: floor, first: floor + 1, floor: floor, cleared: floor}
}

// messageRecord is a stored message.
type messageRecord struct {
	sent     int64
	revision uint64
	// from and version are the name and version number of the agent that sent the message. id is
	// the message's ID in the sender's session. A message that a save emits has no id, unless it
	// is a question. A message that an agent sends between two saves has all three fields.
	from     string
	version  uint64
	id       hawser.MessageID
	instance string
	labels   map[string]string
	payload  []byte
}

// size returns the size of the labels and payload. A withdrawal does not change it.
func (m *messageRecord) size() uint64 {
	size := messageSize(m.labels, m.payload)
	if version, ok := m.labels[labelWithdrawnIn]; ok && m.isNonblocking() {
		size -= uint64(len(labelWithdrawnIn) + len(version))
	}
	return size
}

func messageSize(labels map[string]string, payload []byte) uint64 {
	n := len(payload)
	for key, value := range labels {
		n += len(key) + len(value)
	}
	return uint64(n)
}

// Fields implements [table.Record]. A decoded payload aliases the input.
func (m *messageRecord) Fields(f *table.Fields) {
	f.Grow(len(m.payload) + 128)
	f.Format()
	f.Int63(&m.sent)
	f.Uint(&m.revision)
	f.String(&m.from)
	f.Uint(&m.version)
	f.Raw(m.id.Session[:])
	f.Uint(&m.id.Sequence)
	f.String(&m.instance)
	f.Labels(&m.labels)
	f.Bytes(&m.payload)
	f.Check((m.from != "" || !m.id.IsZero()) && (m.from == "") == (m.version == 0))
}

func (m *messageRecord) message(id hawser.AgentID, number uint64) hawser.Message {
	return hawser.Message{
		Agent: id, Number: number, ID: m.id, Instance: m.instance, Labels: m.labels, Payload: m.payload,
		SentAt: table.Unix(m.sent), Revision: hawser.Revision(m.revision), From: m.sender(id.Namespace),
	}
}

// sender returns the version that sent the message, or zero if no agent sent it.
func (m *messageRecord) sender(namespace string) hawser.VersionRef {
	if m.from == "" {
		return hawser.VersionRef{}
	}
	return hawser.VersionRef{Agent: hawser.AgentID{Namespace: namespace, Name: m.from}, Number: m.version}
}

// senderName returns the name of the agent that sent the message, or "". In the questions of Python
// and TypeScript before 0.6.0, only a label names it.
func (m *messageRecord) senderName() string { return cmp.Or(m.from, m.labels[hawser.LabelAnswerTo]) }

func inboxKey(id hawser.AgentID) []byte { return table.AgentKey(nil, table.PrefixInbox, id) }

// inboxFloorKey returns the key of the message number at which new inboxes of a namespace start.
func inboxFloorKey(namespace string) []byte { return append([]byte{table.PrefixInbox}, namespace...) }

func messageKey(id hawser.AgentID, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(inboxKey(id), 0), number)
}

// messageNumber returns the number in a messageKey.
func messageNumber(key []byte) (number uint64, ok bool) {
	ref, rest, ok := table.SplitRef(key[1:])
	return ref.Number, ok && len(rest) == 0
}

// inbox returns the inbox of an agent. If the agent never got a message, its message numbers
// continue from the namespace's starting number.
func (c Inboxes) inbox(id hawser.AgentID) (inboxRecord, error) {
	if rec, found, err := c.storedInbox(id); found || err != nil {
		return rec, err
	}
	floor, err := c.inboxFloor(id.Namespace)
	return startInbox(floor), err
}

// storedInbox returns an agent's inbox, and reports whether it has a record.
func (c Inboxes) storedInbox(id hawser.AgentID) (inboxRecord, bool, error) {
	value, err := c.Get(inboxKey(id))
	if err != nil || value == nil {
		return inboxRecord{}, false, err
	}
	rec, err := table.Parse[inboxRecord](value)
	if err != nil {
		return inboxRecord{}, false, table.DamagedKey("inbox", id, 0)
	}
	return *rec, true, nil
}

func (c Inboxes) putInbox(id hawser.AgentID, rec inboxRecord) {
	c.Put(inboxKey(id), table.Encode(nil, &rec))
	c.Touch(table.Touched{ID: id})
}

func (c Inboxes) inboxFloor(namespace string) (uint64, error) {
	value, err := c.Get(inboxFloorKey(namespace))
	if err != nil || value == nil {
		return 0, err
	}
	floor, err := table.Parse[countRecord](value)
	if err != nil {
		err = table.Damaged(fmt.Sprintf("floor of the inboxes of namespace %q", namespace), err)
	}
	return floor.n, err
}

// countRecord is a stored record that consists of a single number.
type countRecord struct{ n uint64 }

// Fields implements [table.Record].
func (c *countRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&c.n)
}

// Sender returns the version that sent a message, or zero if no agent sent it. The message must
// exist.
func (c Inboxes) Sender(id hawser.AgentID, number uint64) (hawser.VersionRef, error) {
	m, err := c.message(id, number)
	if err != nil || m == nil {
		return hawser.VersionRef{}, table.DamagedOr(err, "message", id, number)
	}
	return m.sender(id.Namespace), nil
}

// Backlog describes the messages that wait in an inbox.
type Backlog struct {
	Count uint64
	// First is the number of the oldest message, and OldestSent is when it was sent, if Count is not 0.
	First      uint64
	OldestSent int64
	// IsHalfFull is set if the messages reach half of the limit on their number or on their size.
	IsHalfFull bool
}

// Backlog describes the inbox of an agent.
func (c Inboxes) Backlog(id hawser.AgentID) (Backlog, error) {
	box, _, err := c.storedInbox(id)
	if err != nil || box.count == 0 {
		return Backlog{}, err
	}
	m, err := c.message(id, box.first)
	if err != nil || m == nil {
		return Backlog{}, table.DamagedOr(err, "message", id, box.first)
	}
	return Backlog{Count: box.count, First: box.first, OldestSent: m.sent, IsHalfFull: box.count >= maxInbox/2 || box.bytes >= maxInboxBytes/2}, nil
}

// message returns a stored message, or nil if it does not exist.
func (c Inboxes) message(id hawser.AgentID, number uint64) (*messageRecord, error) {
	value, err := c.Get(messageKey(id, number))
	if err != nil || value == nil {
		return nil, err
	}
	m, err := table.Parse[messageRecord](value)
	if err != nil {
		return nil, table.DamagedKey("message", id, number)
	}
	return m, nil
}

// numbered is a stored message with its number.
type numbered struct {
	*messageRecord
	number uint64
	// value is the encoded record.
	value []byte
}

// scan calls yield with an agent's messages in [lower, upper), until yield returns false. Each key ends
// with the message's number. yield must not write, and must not retain the payload or the value.
func (c Inboxes) scan(id hawser.AgentID, lower, upper []byte, yield func(numbered) bool) error {
	return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
		number := binary.BigEndian.Uint64(key[len(key)-8:])
		m, err := table.Parse[messageRecord](value)
		if err != nil {
			return false, table.DamagedKey("message", id, number)
		}
		return yield(numbered{m, number, value}), nil
	})
}

// scanPending is like scan for the messages in an agent's inbox whose numbers are above after.
func (c Inboxes) scanPending(id hawser.AgentID, after uint64, yield func(numbered) bool) error {
	box, err := c.inbox(id)
	if err != nil || box.count == 0 {
		return err
	}
	return c.scan(id, messageKey(id, max(box.first, after+1)), messageKey(id, box.last+1), yield)
}

// checkDelivery checks that an agent exists and that its inbox has capacity for count messages with
// a total of size bytes. The agent need not be writable, and need not exist if create is set.
func (c Inboxes) checkDelivery(op string, id hawser.AgentID, count, size uint64, create bool) (refusal, err error) {
	a, err := c.Agent(id)
	if err != nil {
		return nil, err
	}
	if a.Live == 0 && !a.Busy && !create {
		return table.NotFound(op, id, "there is no such agent, and no claim on the name"), nil
	}
	box, err := c.inbox(id)
	if err != nil {
		return nil, err
	}
	if box.count+count > maxInbox || box.bytes+size > maxInboxBytes {
		return hawser.Errorf(hawser.CodeOverloaded, op, id.String(),
			"the inbox is full (%d messages, %d bytes); retry when the agent has caught up", box.count, box.bytes).WithReason(hawser.ReasonInboxFull), nil
	}
	return nil, nil
}

// deliver appends a message to an inbox that has capacity for it. The command must have advanced
// the revision.
func (c Inboxes) deliver(id hawser.AgentID, m *messageRecord) (number uint64, err error) {
	box, err := c.inbox(id)
	if err != nil {
		return 0, err
	}
	box.last++
	box.count++
	box.bytes += m.size()
	m.sent, m.revision = c.State.Time, c.State.Revision
	c.PutListed(messageKey(id, box.last), table.Encode(nil, m))
	c.putInbox(id, box)
	c.Emit(hawser.Event{Kind: hawser.EventMessageSent, Name: id, Number: box.last, Size: int64(len(m.payload)), Instance: m.instance})
	return box.last, c.noteSent(id, m)
}

// checkConsume checks that the given messages, in ascending order, are in the inbox.
func (c Inboxes) checkConsume(id hawser.AgentID, numbers []uint64) (refusal, err error) {
	if len(numbers) == 0 {
		return nil, nil
	}
	box, err := c.inbox(id)
	if err != nil {
		return nil, err
	}
	for _, n := range numbers {
		if n > box.last {
			return hawser.Errorf(hawser.CodeInvalid, "consume", id.String(), "message %d does not exist; the newest message is %d", n, box.last), nil
		}
		m, err := c.message(id, n)
		if err != nil {
			return nil, err
		}
		if m == nil || n <= box.floor {
			return hawser.Errorf(hawser.CodeMessageGone, "consume", id.String(), "message %d was already consumed; restore the agent and read its inbox again", n), nil
		}
	}
	return nil, nil
}

// consume removes the given messages, which must exist and be in ascending order.
func (c Inboxes) consume(id hawser.AgentID, numbers []uint64, token uint64) error {
	if len(numbers) == 0 {
		return nil
	}
	box, err := c.inbox(id)
	if err != nil {
		return err
	}
	for _, n := range numbers {
		m, err := c.message(id, n)
		if err != nil || m == nil {
			return table.DamagedOr(err, "message", id, n)
		}
		box.count, box.bytes = box.count-1, box.bytes-m.size()
		c.Drop(messageKey(id, n))
		if err := c.noteReceived(id, m); err != nil {
			return err
		}
	}
	if numbers[0] == box.first {
		if box.first, err = c.oldest(id, box); err != nil {
			return err
		}
	}
	c.putInbox(id, box)
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[n-1]+1 {
			n++
		}
		c.Emit(hawser.Event{Kind: hawser.EventMessageConsumed, Name: id, Number: numbers[0], Last: numbers[n-1], Token: token})
		numbers = numbers[n:]
	}
	return nil
}

// oldest returns the number of the oldest message that is still in the inbox. It searches from the
// number box.first on.
func (c Inboxes) oldest(id hawser.AgentID, box inboxRecord) (uint64, error) {
	found := box.last + 1
	if box.count == 0 {
		return found, nil
	}
	err := c.Scan(messageKey(id, box.first), messageKey(id, found), func(key, _ []byte) (bool, error) {
		n, ok := messageNumber(key)
		if !ok {
			return false, table.DamagedKey("message", id, 0)
		}
		found = n
		return false, nil
	})
	return found, err
}

// Empty empties the inbox of a deleted agent in constant time. [Inboxes.Reclaim] removes the
// messages later. The copies that cuts keep are removed at once.
func (c Inboxes) Empty(id hawser.AgentID) error {
	if err := c.releaseAll(id); err != nil {
		return err
	}
	box, err := c.inbox(id)
	if err != nil || (box.count == 0 && len(box.firstTags) == 0) {
		return err
	}
	box.firstTags = nil
	box.floor, box.first, box.count, box.bytes = box.last, box.last+1, 0, 0
	c.putInbox(id, box)
	c.MarkGarbage(id, true)
	return nil
}

// Inherit makes a fork's message numbers continue after those of its source, from [table.Level7] on.
// The fork inherits the source's effects, whose ids may contain such numbers.
func (c Inboxes) Inherit(fork, source hawser.AgentID) error {
	if c.State.Level < table.Level7 {
		return nil
	}
	box, err := c.inbox(source)
	if err != nil {
		return err
	}
	_, err = c.SkipNumbers(fork, box.last)
	return err
}

// Reclaim removes at most limit messages of an inbox that was emptied, and reports whether none are
// left.
func (c Inboxes) Reclaim(id hawser.AgentID, limit uint64) (done bool, err error) {
	box, err := c.inbox(id)
	if err != nil || box.cleared == box.floor {
		return true, err
	}
	var keys [][]byte
	done = true
	err = c.Scan(messageKey(id, box.cleared+1), messageKey(id, box.floor+1), func(key, _ []byte) (bool, error) {
		if done = uint64(len(keys)) < limit; done {
			keys = append(keys, bytes.Clone(key))
		}
		return done, nil
	})
	if err != nil {
		return false, err
	}
	for _, key := range keys {
		c.Drop(key)
	}
	switch {
	case done:
		box.cleared = box.floor
	default:
		box.cleared, _ = messageNumber(keys[len(keys)-1])
	}
	c.putInbox(id, box)
	return done, nil
}

// Left reports whether an agent's inbox has pending messages, and whether it has deleted messages
// whose storage has not been freed yet.
func (c Inboxes) Left(id hawser.AgentID) (messages, garbage bool, err error) {
	box, err := c.inbox(id)
	return box.count > 0, box.cleared < box.floor, err
}

// Forget removes an empty inbox. New inboxes of the namespace then start with higher message
// numbers than the removed inbox used.
func (c Inboxes) Forget(id hawser.AgentID) error {
	value, err := c.Get(inboxKey(id))
	if err != nil || value == nil {
		return err
	}
	box, err := c.inbox(id)
	if err != nil {
		return err
	}
	floor, err := c.inboxFloor(id.Namespace)
	if err != nil {
		return err
	}
	c.Drop(inboxKey(id))
	c.Put(inboxFloorKey(id.Namespace), table.Encode(nil, &countRecord{max(floor, box.last)}))
	return nil
}
