// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

const (
	// scanWaiting limits the agents that one [View.Waiting] call scans.
	scanWaiting = 5000
	// waitingEach limits how many [hawser.Waiting] items of each kind are listed for one agent.
	waitingEach = 10
	// When searching for messages that expect an answer, View.Waiting reads at most inboxMessages
	// messages and inboxBytes bytes per inbox, beside withdrawn questions. It ends a page once it has
	// read allMessages messages in total.
	inboxMessages, inboxBytes, allMessages = 1000, 1 << 20, 10_000
)

// Waiting lists the items that need a person's attention, for the agents under prefix in a
// namespace. It visits agents in name order, beginning with the first name greater than after. It
// stops between two agents once it has found at least limit items. It scans at most 5,000 agents,
// including agents without a version. To continue, pass the returned last as after; last is empty
// when the scan is complete.
func (v *View) Waiting(namespace, prefix, after string, limit int) (found []hawser.Waiting, last string, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, "", err
	}
	w := newWaitingScanner(v)
	scanned := 0
	err = v.eachName(s, after, func(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (bool, error) {
		more, err := w.itemsOf(id, rec, isSupervised)
		found = append(found, more...)
		if scanned++; scanned == scanWaiting || len(found) >= limit || w.messages <= 0 {
			last = id.Name
		}
		return last == "", err
	})
	if err = errors.Join(err, w.close()); err != nil {
		return nil, "", err
	}
	return found, last, nil
}

// waitingScanner collects the waiting items of a view's agents, which must be visited in name order.
type waitingScanner struct {
	v         *View
	tx        *table.Tx
	key       []byte
	versions  forwardReader
	inboxRows forwardReader // reads inbox records and messages
	claims    claim.Claims
	journals  effect.Journals
	inboxes   inbox.Inboxes
	txns      twophase.Txns
	// messages is the remaining budget of messages to read.
	messages int
}

func newWaitingScanner(v *View) *waitingScanner {
	tx := v.Tx()
	claims := claim.Claims{Tx: tx}
	reads := forwardReader{Snapshot: v.Snap}
	return &waitingScanner{
		v: v, tx: tx, versions: reads, inboxRows: reads,
		claims: claims, journals: effect.Journals{Claims: claims}, inboxes: inbox.Inboxes{Tx: tx}, txns: twophase.Of(tx),
		messages: allMessages,
	}
}

// close returns the first error of the reads.
func (w *waitingScanner) close() error {
	return errors.Join(w.versions.Close(), w.inboxRows.Close())
}

// forwardReader looks up keys that share one prefix byte, in ascending order. After each lookup,
// its iterator stays at the next existing key. A key before that position is then known to be
// missing without a read, and any other lookup costs a short seek.
type forwardReader struct {
	*engine.Snapshot
	it   *engine.Iterator
	more bool
}

// Get returns the value of key. The value is valid until the next call.
func (f *forwardReader) Get(key []byte) (value []byte, ok bool, err error) {
	switch {
	case f.it == nil:
		if f.it, err = f.Iter(key, []byte{key[0] + 1}); err != nil {
			return nil, false, err
		}
		f.more = f.it.Next()
	case f.more && bytes.Compare(f.it.Key(), key) < 0:
		f.more = f.it.Seek(key)
	}
	if !f.more || !bytes.Equal(f.it.Key(), key) {
		return nil, false, nil
	}
	return f.it.Value(), true, nil
}

// Next returns the value of the next key, if that key has the prefix. Get must have found a key.
func (f *forwardReader) Next(prefix []byte) (value []byte, ok bool) {
	f.more = f.it.Next()
	if !f.more || !bytes.HasPrefix(f.it.Key(), prefix) {
		return nil, false
	}
	return f.it.Value(), true
}

// Close returns the first error of all reads.
func (f *forwardReader) Close() error {
	if f.it == nil {
		return nil
	}
	return f.it.Close()
}

// itemsOf returns the waiting items of one agent.
func (w *waitingScanner) itemsOf(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (found []hawser.Waiting, err error) {
	a := &table.Agent{ID: id, AgentRecord: *rec}
	owner, err := w.claims.Owner(a)
	if err != nil {
		return nil, err
	}
	isAsking, err := w.journals.HasAsking(rec)
	if err != nil {
		return nil, err
	}
	if isAsking {
		if found, err = w.effects(id, owner); err != nil {
			return nil, err
		}
	}
	asks, err := w.headItems(a, owner)
	if err != nil {
		return nil, err
	}
	found = append(found, asks...)
	if isSupervised {
		kept, err := w.quarantine(id)
		if err != nil {
			return nil, err
		}
		found = append(found, kept...)
	}
	full, err := w.fullInbox(a)
	if err != nil {
		return nil, err
	}
	found = append(found, full...)
	if owner != nil {
		return found, nil
	}
	if rec.Open > 0 {
		work, err := w.txns.Work(id)
		if err != nil {
			return nil, err
		}
		for _, t := range work.Open[:min(len(work.Open), waitingEach)] {
			found = append(found, hawser.Waiting{
				Kind: hawser.WaitingTransaction, Agent: id, ID: t.ID.ID, Since: t.DecidedAt, Text: strings.ToLower(t.State.String()) + ", and not acknowledged",
			})
		}
	}
	questions, err := w.inboxQuestions(a)
	return append(found, questions...), err
}

// effects returns the effects with an unknown outcome.
func (w *waitingScanner) effects(id hawser.AgentID, owner *claim.Holder) (found []hawser.Waiting, err error) {
	unknown, _, err := w.journals.Unknown(id, owner, table.Unix(w.tx.State.Time), waitingEach)
	for _, e := range unknown {
		found = append(found, hawser.Waiting{
			Kind: hawser.WaitingEffect, Agent: id, ID: e.ID, Since: e.BegunAt, Text: e.Description, Key: e.Key, Instance: e.Instance,
			Attempt: e.Attempts,
		})
	}
	return found, err
}

// headItems returns the crash, the repeated failure or the question of the agent's head version, if
// any.
func (w *waitingScanner) headItems(a *table.Agent, owner *claim.Holder) ([]hawser.Waiting, error) {
	id, number := a.ID, a.Live
	if number == 0 {
		return w.stepError(a, nil, owner)
	}
	version, err := table.ReadVersion(&w.versions, &w.key, id, number)
	if err != nil {
		return nil, err
	}
	if version == nil {
		return nil, table.DamagedKey("record", id, number)
	}
	kind, text := hawser.WaitingCrash, alert.CrashText(version)
	if lease, ok := version.RunLease(); ok && owner == nil && w.tx.State.Level >= table.Level4 {
		isOpen, err := w.claims.IsOpen(lease)
		if err != nil {
			return nil, err
		}
		if !isOpen {
			text = "its process died during a run, and no process has resumed it"
		}
	}
	switch question, asks := alert.Labels(version.Labels).Question(id.Name); {
	case text != "":
		if !a.LastError.IsZero() {
			text += "; last error: " + a.LastError.Text
		}
	case asks:
		kind, text = hawser.WaitingQuestion, question
	default:
		if found, err := w.stepError(a, version, owner); err != nil || len(found) > 0 {
			return found, err
		}
		if text, _, err = alert.FailureText(w.tx, a, version); text == "" {
			return nil, err
		}
		number = 0 // workers still retry the agent, so there is no crashed version to roll back
	}
	return []hawser.Waiting{{Kind: kind, Agent: id, Number: number, Since: table.Unix(version.Created), Text: text, Instance: version.Instance}}, nil
}

// stepError returns an item if the agent is stuck at a failing step. head and owner may be nil.
func (w *waitingScanner) stepError(a *table.Agent, head *table.VersionRecord, owner *claim.Holder) ([]hawser.Waiting, error) {
	text, err := alert.StepErrorText(w.tx, a, head, owner)
	if text == "" {
		return nil, err
	}
	last := &a.LastError
	return []hawser.Waiting{{Kind: hawser.WaitingCrash, Agent: a.ID, Since: table.Unix(last.Since), Text: text, Instance: last.Instance}}, nil
}

// fullInbox returns an item if the agent waits for room in an inbox.
func (w *waitingScanner) fullInbox(a *table.Agent) ([]hawser.Waiting, error) {
	wait, err := queue.Index{Tx: w.tx}.InboxWaitOf(a)
	if err != nil || wait.IsZero() {
		return nil, err
	}
	text := fmt.Sprintf("the inbox of %q is full; the step is repeated when it has room", wait.Recipient)
	return []hawser.Waiting{{Kind: hawser.WaitingInbox, Agent: a.ID, ID: wait.Recipient, Since: table.Unix(wait.Since), Text: text}}, nil
}

// quarantine returns a [hawser.Waiting] item if the agent's supervisor has quarantined the agent.
func (w *waitingScanner) quarantine(id hawser.AgentID) ([]hawser.Waiting, error) {
	record := hawser.AgentID{Namespace: id.Namespace, Name: alert.Records + id.Name}
	version, err := w.v.Version(record, 0)
	if err != nil || !alert.Labels(version.Labels).IsQuarantine() {
		return nil, err
	}
	return []hawser.Waiting{{Kind: hawser.WaitingQuarantine, Agent: id, Since: version.CreatedAt, Instance: version.Instance}}, nil
}

// inboxQuestions returns the open questions that a person must answer. The caller has checked that the agent
// has no owner.
func (w *waitingScanner) inboxQuestions(a *table.Agent) (found []hawser.Waiting, err error) {
	id := a.ID
	if hasQuestion, err := w.hasQuestion(id); err != nil || !hasQuestion {
		return nil, err
	}
	if isServed, err := (queue.Index{Tx: w.tx}).AnswersByWorker(a); err != nil || isServed {
		return nil, err
	}
	open, err := w.inboxes.OpenQuestions(id, waitingEach, inboxMessages, inboxBytes)
	w.messages -= open.Read
	for _, m := range open.Messages {
		found = append(found, hawser.Waiting{
			Kind: hawser.WaitingMessage, Agent: id, Number: m.Number, Since: m.SentAt, Text: alert.Excerpt(m.Payload), Instance: m.Labels[hawser.LabelAnswerTo],
		})
	}
	return found, err
}

// hasQuestion reports whether an inbox may contain a question within the limits of a search. It continues
// one iterator over all inboxes, which costs far less than listing each inbox.
func (w *waitingScanner) hasQuestion(id hawser.AgentID) (bool, error) {
	w.key = table.AgentKey(w.key[:0], table.PrefixInbox, id)
	if _, known, err := w.inboxRows.Get(w.key); err != nil || !known {
		return false, err
	}
	w.key = append(w.key, 0) // the prefix of the inbox's messages
	for count, size := 0, 0; count < inboxMessages && size <= inboxBytes; count++ {
		message, ok := w.inboxRows.Next(w.key)
		if !ok {
			w.messages -= count
			return false, nil
		}
		if inbox.IsQuestion(message) {
			return true, nil
		}
		size += len(message)
	}
	return true, nil
}

// visitName is called with an agent and reports whether the iteration should continue. isSupervised
// reports whether a supervisor has stored a record about the agent. rec is zero if the agent is
// known only from that record.
type visitName func(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (bool, error)

// eachName visits the selected agents after a name, in name order. It combines the agents with a
// version, the agents without a version, and the agents that have a supervisor's record.
func (v *View) eachName(s table.Selection, after string, visit visitName) error {
	more := true
	key := func(name string) []byte { return append([]byte{0}, name...) }
	return s.Each(after, key, func(lower, upper []byte) (err error) {
		if !more {
			return nil
		}
		var live, tombs, records nameCursor
		defer func() { err = errors.Join(err, live.close(), tombs.close(), records.close()) }()
		root, recordRoot := hawser.AgentID{Namespace: s.Namespace}, hawser.AgentID{Namespace: s.Namespace, Name: alert.Records}
		err = errors.Join(
			live.open(v.Snap, table.AgentKey(nil, table.PrefixAgent, root), lower, upper),
			tombs.open(v.Snap, table.AgentKey(nil, table.PrefixTombstone, root), lower, upper),
			records.open(v.Snap, table.AgentKey(nil, table.PrefixAgent, recordRoot), lower, upper))
		for err == nil && more && (live.ok || tombs.ok || records.ok) {
			id := hawser.AgentID{Namespace: s.Namespace, Name: firstName(&live, &tombs, &records)}
			var rec table.AgentRecord
			for _, c := range []*nameCursor{&live, &tombs} {
				if c.isAt(id.Name) && table.Decode(c.it.Value(), &rec) != nil {
					return table.DamagedKey("agent", id, 0)
				}
			}
			more, err = visit(id, &rec, records.isAt(id.Name))
			live.skip(id.Name)
			tombs.skip(id.Name)
			records.skip(id.Name)
		}
		return err
	})
}

// nameCursor iterates over the names that follow a key prefix.
type nameCursor struct {
	it     *engine.Iterator
	prefix int
	ok     bool
}

// open positions the cursor at the first name in the range. The bounds lower and upper each consist
// of a zero byte followed by a name. An upper bound that starts with any other byte includes all
// names.
func (c *nameCursor) open(snap *engine.Snapshot, prefix, lower, upper []byte) (err error) {
	end := table.KeyAfter(prefix)
	if upper[0] == 0 {
		end = append(bytes.Clone(prefix), upper[1:]...)
	}
	if c.it, err = snap.Iter(append(bytes.Clone(prefix), lower[1:]...), end); err == nil {
		c.prefix, c.ok = len(prefix), c.it.Next()
	}
	return err
}

func (c *nameCursor) name() []byte { return c.it.Key()[c.prefix:] }

func (c *nameCursor) isAt(name string) bool { return c.ok && string(c.name()) == name }

func (c *nameCursor) skip(name string) {
	if c.isAt(name) {
		c.ok = c.it.Next()
	}
}

func (c *nameCursor) close() error {
	if c.it == nil {
		return nil
	}
	return c.it.Close()
}

// firstName returns the lowest name at which a cursor is positioned.
func firstName(cursors ...*nameCursor) string {
	var first []byte
	for _, c := range cursors {
		if c.ok && (first == nil || bytes.Compare(c.name(), first) < 0) {
			first = c.name()
		}
	}
	return string(first)
}
