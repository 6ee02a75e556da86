// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Export yields the pending messages of the selected agents and, if whole namespaces are selected,
// the senders' sessions. yield must not retain the items.
func (c Inboxes) Export(s table.Selection, yield func(snapshot.Item) error) error {
	x := exporter{yield: yield}
	err := s.Within(table.PrefixInbox, func(lower, upper []byte) error { return c.Scan(lower, upper, x.add) })
	if err == nil {
		err = x.close()
	}
	if err != nil || s.Below != "" {
		return err
	}
	if s.Namespace != "" {
		floor, err := c.inboxFloor(s.Namespace)
		if err != nil {
			return err
		}
		x.floors = append(x.floors, &snapshot.Inbox{ID: hawser.AgentID{Namespace: s.Namespace}, Last: floor})
	}
	for _, floor := range x.floors {
		if floor.Last > 0 {
			if err := yield(floor); err != nil {
				return err
			}
		}
	}
	return s.Within(table.PrefixSession, func(lower, upper []byte) error {
		return c.Scan(lower, upper, func(key, value []byte) (bool, error) { return true, exportSession(key, value, yield) })
	})
}

// exporter converts stored inbox records to archive items, and reorders them. The store has the
// namespace's starting message number first, and each inbox record before its messages. In an
// archive, the messages precede their inbox record.
type exporter struct {
	yield  func(snapshot.Item) error
	id     hawser.AgentID // agent of the current inbox
	box    *inboxRecord   // the record of the inbox being exported; nil before the first inbox
	floors []*snapshot.Inbox
}

func (x *exporter) add(key, value []byte) (bool, error) {
	if ref, _, ok := table.SplitRef(key[1:]); ok {
		return true, x.message(ref, value)
	}
	id, ok := table.SplitAgentKey(key)
	if !ok {
		floor, err := table.Parse[countRecord](value)
		if err != nil {
			return false, table.Damaged("floor of inboxes", err)
		}
		x.floors = append(x.floors, &snapshot.Inbox{ID: hawser.AgentID{Namespace: string(key[1:])}, Last: floor.n})
		return true, nil
	}
	if err := x.close(); err != nil {
		return false, err
	}
	box, err := table.Parse[inboxRecord](value)
	if err != nil {
		return false, table.DamagedKey("inbox", id, 0)
	}
	x.id, x.box = id, box
	return true, nil
}

func (x *exporter) message(ref hawser.VersionRef, value []byte) error {
	if x.box == nil || x.id != ref.Agent {
		return table.DamagedKey("inbox", ref.Agent, 0)
	}
	if ref.Number <= x.box.floor { // skip a message that was deleted with its agent but is still stored
		return nil
	}
	m, err := table.Parse[messageRecord](value)
	if err != nil {
		return table.DamagedKey("message", ref.Agent, ref.Number)
	}
	return x.yield(&snapshot.Message{Message: m.message(ref.Agent, ref.Number)})
}

// close yields the Inbox item of the current agent, which follows the agent's messages.
func (x *exporter) close() error {
	if x.box == nil {
		return nil
	}
	return x.yield(x.box.item(x.id))
}

// item returns the archive item of an agent's inbox.
func (r *inboxRecord) item(id hawser.AgentID) *snapshot.Inbox {
	return &snapshot.Inbox{ID: id, Last: r.last, Reset: r.reset, FirstTags: strings.Join(r.firstTags, "\n")}
}

func exportSession(key, value []byte, yield func(snapshot.Item) error) error {
	ref, ok := splitSessionKey(key)
	if ok && ref.Session.IsZero() { // this key holds a session counter, not a session
		return nil
	}
	s, err := table.Parse[sessionRecord](value)
	if err != nil || !ok {
		return table.Damaged("session "+ref.Session.String(), table.ErrMalformed)
	}
	if s.evicted {
		s.deadline = evictedDeadline
	}
	return yield(&snapshot.Session{
		Namespace: ref.Namespace, ID: ref.Session, Instance: s.instance, Owner: s.owner, Deadline: s.deadline, Touched: s.touched, Ended: s.ended,
		Sequence: s.sequence, Digest: s.digest, Agent: s.agent, Number: s.number, Revision: s.revision, Sent: s.sent, TimeoutEnd: s.timeoutEnd,
	})
}

// ExportChanged exports the message, inbox or session at key for an increment.
func (c Inboxes) ExportChanged(key []byte, put increment.Put) error {
	value, err := c.Get(key)
	if err != nil {
		return err
	}
	if key[0] == table.PrefixSession {
		return exportChangedSession(key, value, put)
	}
	if ref, _, ok := table.SplitRef(key[1:]); ok {
		return c.exportChangedMessage(ref, value, put)
	}
	id, ok := table.SplitAgentKey(key)
	if !ok {
		namespace := string(key[1:])
		floor, err := c.inboxFloor(namespace)
		if err != nil {
			return err
		}
		return put(increment.InboxFloorKey(namespace), nil, &snapshot.Inbox{ID: hawser.AgentID{Namespace: namespace}, Last: floor})
	}
	users := []hawser.AgentID{id}
	box, err := c.inbox(id)
	if err == nil && box.floor > 0 {
		err = put(increment.DiscardedKey(id), users, &snapshot.Inbox{ID: id, Last: box.floor})
	}
	switch {
	case err != nil:
		return err
	case value == nil:
		return put(increment.InboxKey(id), users)
	}
	return put(increment.InboxKey(id), users, box.item(id))
}

func (c Inboxes) exportChangedMessage(ref hawser.VersionRef, value []byte, put increment.Put) error {
	key, users := increment.MessageKey(ref.Agent, ref.Number), []hawser.AgentID{ref.Agent}
	if value == nil {
		return put(key, users)
	}
	box, err := c.inbox(ref.Agent)
	if err != nil {
		return err
	}
	x := exporter{id: ref.Agent, box: &box, yield: func(item snapshot.Item) error { return put(key, users, item) }}
	return x.message(ref, value)
}

func exportChangedSession(key, value []byte, put increment.Put) error {
	ref, ok := splitSessionKey(key)
	switch {
	case !ok || ref.Session.IsZero(): // this key holds a session counter, not a session
		return nil
	case value == nil:
		return put(increment.SessionKey(ref.Namespace, ref.Session), nil)
	}
	return exportSession(key, value, func(item snapshot.Item) error {
		return put(increment.SessionKey(ref.Namespace, ref.Session), nil, item)
	})
}

// ImportInbox sets the last message number of an agent, or the message number at which a
// namespace's new inboxes start. An agent's messages must be imported first.
func (c Inboxes) ImportInbox(item *snapshot.Inbox) (refusal, err error) {
	if item.ID.Name == "" {
		c.Put(inboxFloorKey(item.ID.Namespace), table.Encode(nil, &countRecord{item.Last}))
		return nil, nil
	}
	box, err := c.inbox(item.ID)
	if err != nil {
		return nil, err
	}
	if item.Last < box.last {
		return fmt.Errorf("the inbox of %q ends with message %d and has message %d", item.ID, item.Last, box.last), nil
	}
	if item.FirstTags != "" {
		tags := table.Tags{List: strings.SplitN(item.FirstTags, "\n", hawser.MaxTags+1)}
		if !tags.IsValid() {
			return fmt.Errorf("the inbox of %q has invalid tags", item.ID), nil
		}
		box.firstTags = tags.List
	}
	if box.last, box.reset = item.Last, item.Reset; box.count == 0 {
		box.first = box.last + 1
	}
	c.putInbox(item.ID, box)
	return nil, nil
}

// ImportMessage appends a message to an inbox.
func (c Inboxes) ImportMessage(item *snapshot.Message) (refusal, err error) {
	box, err := c.inbox(item.Agent)
	if err != nil {
		return nil, err
	}
	m := recordOf(item)
	refusal = checkMessage("import", item.Agent, m.labels, m.payload)
	switch {
	case refusal != nil:
		return refusal, nil
	case item.Number <= box.last:
		return fmt.Errorf("message %d of %q is out of order", item.Number, item.Agent), nil
	case box.count >= maxInbox || box.bytes+m.size() > maxInboxBytes:
		return fmt.Errorf("agent %q has more messages than an inbox holds", item.Agent), nil
	case item.SentAt.IsZero():
		return errors.New("a message was never sent"), nil
	}
	if box.last = item.Number; box.count == 0 {
		box.first = item.Number
	}
	box.count, box.bytes = box.count+1, box.bytes+m.size()
	c.Put(messageKey(item.Agent, item.Number), table.Encode(nil, m))
	c.putInbox(item.Agent, box)
	return nil, nil
}

func recordOf(item *snapshot.Message) *messageRecord {
	return &messageRecord{
		sent: item.SentAt.UnixNano(), revision: uint64(item.Revision), from: item.From.Agent.Name, version: item.From.Number, id: item.ID,
		instance: item.Instance, labels: item.Labels, payload: item.Payload,
	}
}

// ImportSession restores a session so that its sender can continue. The session counts as used now.
func (c Inboxes) ImportSession(item *snapshot.Session) (refusal, err error) {
	there, err := c.session(item.Namespace, item.ID)
	if err != nil {
		return nil, err
	}
	s := &sessionRecord{
		instance: item.Instance, owner: item.Owner, inOwnerPool: c.usesOwnerPool(item.Owner),
		deadline: min(item.Deadline, c.State.Time+maxOpening), touched: c.State.Time, ended: item.Ended,
		sequence: item.Sequence, digest: item.Digest, agent: item.Agent, number: item.Number, revision: item.Revision, sent: item.Sent,
	}
	s.evicted = c.State.Level >= table.Level8 && item.Deadline == evictedDeadline
	if c.State.Level >= table.Level11 {
		s.timeoutEnd = item.TimeoutEnd
	}
	limit := uint64(maxSessions)
	if s.inOwnerPool {
		limit *= 2 // the owner may have reached both limits: the namespace's limit before level 3, and its own limit afterwards
	}
	n, err := c.sessions(s.pool(item.Namespace))
	switch {
	case err != nil:
		return nil, err
	case there != nil || (n >= limit && !s.evicted):
		return fmt.Errorf("session %s comes twice, or is one too many", item.ID), nil
	case len(item.Instance) > table.MaxKeyPart || len(item.Owner) > table.MaxKeyPart:
		return fmt.Errorf("who opened session %s has too long a name", item.ID), nil
	}
	c.putSession(item.Namespace, item.ID, s)
	if s.evicted {
		return nil, nil
	}
	return nil, c.countSessions(s.pool(item.Namespace), 1)
}
