// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

const (
	// scanWaiting is how many agents one [View.Waiting] looks at.
	scanWaiting = 5000
	// waitingEach is how many of a kind an agent is listed with.
	waitingEach = 10
	// The search for questions reads inboxMessages and inboxBytes of an inbox. A page ends after allMessages.
	inboxMessages, inboxBytes, allMessages = 1000, 1 << 20, 10_000
)

// Waiting lists what waits for a person at the agents of a namespace below a prefix, in the order of their
// names: of those after the name after, at most limit and then the rest of the last agent. It looks
// at 5,000 agents at most, including agents without a version. The next call goes on after last, which is empty when these were all.
func (v *View) Waiting(namespace, prefix, after string, limit int) (found []hawser.Waiting, last string, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, "", err
	}
	w := newWaits(v)
	scanned := 0
	err = v.eachName(s, after, func(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (bool, error) {
		more, err := w.of(id, rec, isSupervised)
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

// waits looks at the agents of a view, in the order of their names.
type waits struct {
	v        *View
	tx       *table.Tx
	key      []byte
	versions forward
	boxes    forward // of agents with an inbox
	claims   claim.Claims
	journals effect.Journals
	inboxes  inbox.Inboxes
	txns     twophase.Txns
	// messages is how many more may be looked at.
	messages int
}

func newWaits(v *View) *waits {
	tx := v.Tx()
	claims := claim.Claims{Tx: tx}
	reads := forward{Snapshot: v.Snap}
	return &waits{
		v: v, tx: tx, versions: reads, boxes: reads,
		claims: claims, journals: effect.Journals{Claims: claims}, inboxes: inbox.Inboxes{Tx: tx}, txns: twophase.Of(tx),
		messages: allMessages,
	}
}

// close returns the first error of the reads.
func (w *waits) close() error {
	return errors.Join(w.versions.Close(), w.boxes.Close())
}

// forward reads keys of one family that come in their order. It knows the next one that is there, so that those
// before it cost no read, and the others a short one.
type forward struct {
	*engine.Snapshot
	it   *engine.Iterator
	more bool
}

// Get returns the value of a key until the next call.
func (f *forward) Get(key []byte) (value []byte, ok bool, err error) {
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

// Close returns the first error of all reads.
func (f *forward) Close() error {
	if f.it == nil {
		return nil
	}
	return f.it.Close()
}

// of returns what waits at an agent.
func (w *waits) of(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (found []hawser.Waiting, err error) {
	owner, err := w.claims.Owner(&table.Agent{ID: id, AgentRecord: *rec})
	if err != nil {
		return nil, err
	}
	if rec.Journal != 0 {
		if found, err = w.effects(id, owner); err != nil {
			return nil, err
		}
	}
	asks, err := w.asks(id, rec.Live)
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
	questions, err := w.questions(id)
	return append(found, questions...), err
}

// effects returns the effects with an unknown outcome.
func (w *waits) effects(id hawser.AgentID, owner *claim.Holder) (found []hawser.Waiting, err error) {
	unknown, _, err := w.journals.Unknown(id, owner, table.Unix(w.tx.State.Time), waitingEach)
	for _, e := range unknown {
		found = append(found, hawser.Waiting{
			Kind: hawser.WaitingEffect, Agent: id, ID: e.ID, Since: e.BegunAt, Text: e.Description, Key: e.Key, Instance: e.Instance,
		})
	}
	return found, err
}

// asks returns what an agent asks, by the labels of its newest version.
func (w *waits) asks(id hawser.AgentID, number uint64) ([]hawser.Waiting, error) {
	if number == 0 {
		return nil, nil
	}
	version, err := table.ReadVersion(&w.versions, &w.key, id, number)
	if err != nil {
		return nil, err
	}
	if version == nil {
		return nil, table.DamagedKey("record", id, number)
	}
	question, asks := alert.Labels(version.Labels).Question(id.Name)
	if !asks {
		return nil, nil
	}
	return []hawser.Waiting{{
		Kind: hawser.WaitingQuestion, Agent: id, Number: number, Since: table.Unix(version.Created), Text: question, Instance: version.Instance,
	}}, nil
}

// quarantine tells if nobody is to run an agent.
func (w *waits) quarantine(id hawser.AgentID) ([]hawser.Waiting, error) {
	record := hawser.AgentID{Namespace: id.Namespace, Name: alert.Records + id.Name}
	version, err := w.v.Version(record, 0)
	if err != nil || !alert.Labels(version.Labels).IsQuarantine() {
		return nil, err
	}
	return []hawser.Waiting{{Kind: hawser.WaitingQuarantine, Agent: id, Since: version.CreatedAt, Instance: version.Instance}}, nil
}

// questions are those to an agent that nobody owns.
func (w *waits) questions(id hawser.AgentID) (found []hawser.Waiting, err error) {
	w.key = table.AgentKey(w.key[:0], table.PrefixInbox, id)
	if _, known, err := w.boxes.Get(w.key); err != nil || !known {
		return nil, err
	}
	page, err := w.inboxes.List(id, 0, inboxMessages, inboxBytes)
	w.messages -= len(page.Messages)
	for _, m := range page.Messages {
		if m.Labels[hawser.LabelAnswerTo] == "" || len(found) == waitingEach {
			continue
		}
		found = append(found, hawser.Waiting{
			Kind: hawser.WaitingMessage, Agent: id, Number: m.Number, Since: m.SentAt, Text: alert.FirstLine(m.Payload), Instance: m.Labels[hawser.LabelAnswerTo],
		})
	}
	return found, err
}
