// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
)

func (i *Inbox) fields(f *fields) {
	f.names(&i.ID.Namespace)
	f.optionalNames(&i.ID.Name)
	f.counters(&i.Last)
	if f.More(i.Reset != 0 || i.FirstTags != "") {
		f.counters(&i.Reset)
		if f.More(i.FirstTags != "") {
			f.String(&i.FirstTags)
			f.check(i.FirstTags != "", outOfRange)
		}
		f.check(i.Reset != 0 || i.FirstTags != "", outOfRange)
	}
}

func (m *Message) fields(f *fields) {
	f.names(&m.Agent.Namespace, &m.Agent.Name)
	f.Uint(&m.Number)
	f.time(&m.SentAt)
	f.counters((*uint64)(&m.Revision))
	f.optionalNames(&m.From.Agent.Name)
	f.counters(&m.From.Number)
	fromAgent := m.From.Agent.Name != ""
	if fromAgent {
		setDecoded(f, &m.From.Agent.Namespace, m.Agent.Namespace)
	}
	f.Raw(m.ID.Session[:])
	f.counters(&m.ID.Sequence)
	f.String(&m.Instance)
	f.Labels(&m.Labels)
	f.rest(&m.Payload)
	f.check(m.Number > 0, "it has no number")
	f.check(fromAgent == (m.From.Number != 0) && (fromAgent || !m.ID.IsZero()), "nobody has sent it")
}

func (s *Session) fields(f *fields) {
	f.names(&s.Namespace)
	f.Raw(s.ID[:])
	isTimed := s.TimeoutEnd != 0
	f.flags(&s.Ended, &isTimed)
	f.String(&s.Instance, &s.Owner)
	f.Int63(&s.Deadline, &s.Touched)
	f.counters(&s.Sequence)
	f.Raw(s.Digest[:])
	f.optionalNames(&s.Agent)
	f.counters(&s.Number, &s.Revision)
	f.Int63(&s.Sent)
	if isTimed {
		f.Int63(&s.TimeoutEnd)
		f.check(s.TimeoutEnd != 0, "its timeout has no end")
	}
	f.check(!s.ID.IsZero(), "it has no id")
}

func (j *Journal) fields(f *fields) {
	f.counters(&j.Number)
	f.optionalNames(&j.Owner.Namespace, &j.Owner.Name)
	f.counters(&j.Parent, &j.Position, &j.From, &j.Inherited, &j.InheritedBytes)
	for i := range codec.Items(&f.Fields, 3, &j.Rewinds) {
		w := &j.Rewinds[i]
		f.counters(&w.Start, &w.At, &w.To)
		f.check(w.Start <= w.At && w.To < w.At, "its rollbacks are impossible")
		f.check(i == 0 || w.Start > j.Rewinds[i-1].At, "its rollbacks are not in order")
	}
	f.check(j.Number > 0 && j.Number != j.Parent, "its number is impossible")
	f.check((j.Owner.Namespace == "") == (j.Owner.Name == ""), "its agent has half a name")
	f.check((j.Parent == 0) == (j.Position == 0) && (j.Parent != 0 || j.From == 0 && j.Inherited == 0 && j.InheritedBytes == 0), "it inherits from nobody")
}

func (e *Effect) fields(f *fields) {
	f.counters(&e.Journal, &e.Sequence)
	f.names(&e.ID)
	f.Byte((*byte)(&e.State))
	f.Byte((*byte)(&e.Policy))
	f.flags(&e.Resolved, &e.Continues)
	f.Raw(e.Nonce[:])
	f.Raw(e.Input[:])
	f.String(&e.Key, &e.Description, &e.Instance, &e.Reason)
	f.atMost(1<<31, &e.Attempts)
	f.counters(&e.Epoch, &e.Head)
	f.time(&e.BegunAt, &e.FinishedAt)
	f.counters(&e.Version, &e.Since, (*uint64)(&e.Revision))
	f.rest(&e.Result)
	setDecoded(f, &e.ResultSize, int64(len(e.Result)))
	f.check(e.Journal > 0 && e.Sequence > 0, "it is in no journal")
	f.check(e.State >= hawser.EffectOpen && e.State <= hawser.EffectRetry && e.Policy.Valid(), "its state or policy is unknown")
	f.check(e.State.Finished() == (e.Since != 0) && (e.State.Finished() || e.Version == 0), "its end does not fit its state")
	f.check(e.State == hawser.EffectDone || len(e.Result) == 0, "it has a result and is not done")
}

// minParticipant and minRollback are the minimum encoded sizes of a participant and a rollback.
const (
	minParticipant = 2 + 1 + 1 + 2 + 32 + 1
	minRollback    = 16 + 2 + 1 + 2
)

func (t *Transaction) fields(f *fields) {
	f.names(&t.ID.Namespace, &t.ID.ID)
	hasRepeat := t.Repeat != TxnRepeat{}
	hasUndo := t.Undo != TxnUndo{}
	hasAttempt := t.Attempt != 0
	f.flags(&t.Past, &t.Manual, &hasRepeat, &hasUndo, &hasAttempt)
	f.Byte((*byte)(&t.State))
	f.Raw(t.Digest[:])
	f.Int63(&t.Begun, &t.Deadline, &t.Decided)
	f.counters(&t.BegunAt, &t.DecidedAt)
	f.String(&t.Reason)
	for i := range codec.Items(&f.Fields, minParticipant, &t.Participants) {
		p := &t.Participants[i]
		f.names(&p.Name)
		f.Byte((*byte)(&p.Vote))
		f.flags(&p.Quiet, &p.Acknowledged, &p.Resolved)
		f.counters(&p.Epoch, &p.Version)
		f.Raw(p.Digest[:])
		f.String(&p.Reason)
	}
	if hasRepeat {
		t.Repeat.fields(f)
	}
	if hasUndo {
		t.Undo.fields(f)
	}
	if hasAttempt {
		f.counters(&t.Attempt)
		f.check(t.Attempt != 0, "its attempt is zero")
	}
	f.check(t.BegunAt > 0 && t.State.Decided() == (t.DecidedAt > 0), "its revisions do not fit its state")
}

func (c *Cut) fields(f *fields) {
	f.names(&c.Name.Namespace, &c.Name.Name)
	f.Raw(c.Digest[:])
	f.String(&c.Label)
	f.flags(&c.ByPrefix)
	f.String(&c.Prefix)
	f.Int63(&c.Created)
	f.counters(&c.Revision)
	for i := range codec.Items(&f.Fields, 3, &c.Agents) {
		a := &c.Agents[i]
		f.names(&a.Name)
		f.counters(&a.Number)
		f.check(a.Number > 0 && (i == 0 || a.Name > c.Agents[i-1].Name), "its agents are not in order")
	}
	f.counters(&c.RolledBack)
	for i := range codec.Items(&f.Fields, minRollback+len(c.Agents), &c.Rollbacks) {
		b := &c.Rollbacks[i]
		f.Raw(b.Nonce[:])
		f.counters(&b.Revision)
		f.Int63(&b.Time)
		f.flags(&b.LeaveOut)
		f.String(&b.Instance, &b.Reason)
		if f.Decoding() {
			b.Made = make([]uint64, len(c.Agents))
		}
		for k := range b.Made {
			f.counters(&b.Made[k])
		}
	}
	f.check(c.Revision > 0 && len(c.Agents) > 0 && uint64(len(c.Rollbacks)) <= c.RolledBack, "its counters are impossible")
}
