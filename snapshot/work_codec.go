// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
)

func (i *Inbox) appendBody(dst []byte) []byte {
	return appendUvarints(appendString(appendString(dst, i.ID.Namespace), i.ID.Name), i.Last)
}

func (i *Inbox) parseBody(r *itemReader) {
	i.ID = hawser.AgentID{Namespace: r.name(), Name: r.optionalName()}
	i.Last = r.counter()
}

func (m *Message) appendBody(dst []byte) []byte {
	dst = appendRef(dst, hawser.VersionRef{Agent: m.Agent, Number: m.Number})
	dst = appendUvarints(dst, uint64(nanos(m.SentAt)), uint64(m.Revision))
	dst = appendUvarints(appendString(dst, m.From.Agent.Name), m.From.Number)
	dst = appendUvarints(append(dst, m.ID.Session[:]...), m.ID.Sequence)
	dst = appendLabels(appendString(dst, m.Instance), m.Labels)
	return append(dst, m.Payload...)
}

func (m *Message) parseBody(r *itemReader) {
	ref := r.ref()
	m.Agent, m.Number = ref.Agent, ref.Number
	m.SentAt, m.Revision = r.time(), hawser.Revision(r.counter())
	from, version := r.optionalName(), r.counter()
	if from != "" {
		m.From = hawser.VersionRef{Agent: hawser.AgentID{Namespace: m.Agent.Namespace, Name: from}, Number: version}
	}
	copy(m.ID.Session[:], r.take(len(m.ID.Session)))
	m.ID.Sequence = r.counter()
	m.Instance, m.Labels = r.string(), r.labels()
	m.Payload = r.take(len(r.b))
	r.check(m.Number > 0, "it has no number")
	r.check((from == "") == (version == 0) && (from != "" || !m.ID.IsZero()), "nobody has sent it")
}

func (s *Session) appendBody(dst []byte) []byte {
	dst = append(append(appendString(dst, s.Namespace), s.ID[:]...), flags(s.Ended))
	dst = appendString(appendString(dst, s.Instance), s.Owner)
	dst = append(appendUvarints(dst, uint64(s.Deadline), uint64(s.Touched), s.Sequence), s.Digest[:]...)
	return appendUvarints(appendString(dst, s.Agent), s.Number, s.Revision, uint64(s.Sent))
}

func (s *Session) parseBody(r *itemReader) {
	s.Namespace = r.name()
	copy(s.ID[:], r.take(len(s.ID)))
	s.Ended = r.flags(1) != 0
	s.Instance, s.Owner = r.string(), r.string()
	s.Deadline, s.Touched, s.Sequence = r.int63(), r.int63(), r.counter()
	copy(s.Digest[:], r.take(len(s.Digest)))
	s.Agent, s.Number, s.Revision, s.Sent = r.optionalName(), r.counter(), r.counter(), r.int63()
	r.check(!s.ID.IsZero(), "it has no id")
}

func (j *Journal) appendBody(dst []byte) []byte {
	dst = appendUvarints(dst, j.Number)
	dst = appendString(appendString(dst, j.Owner.Namespace), j.Owner.Name)
	dst = appendUvarints(dst, j.Parent, j.Position, j.From, j.Inherited, j.InheritedBytes, uint64(len(j.Rewinds)))
	for _, w := range j.Rewinds {
		dst = appendUvarints(dst, w.Start, w.At, w.To)
	}
	return dst
}

func (j *Journal) parseBody(r *itemReader) {
	j.Number = r.counter()
	j.Owner = hawser.AgentID{Namespace: r.optionalName(), Name: r.optionalName()}
	j.Parent, j.Position, j.From, j.Inherited, j.InheritedBytes = r.counter(), r.counter(), r.counter(), r.counter(), r.counter()
	for range r.count(3) {
		w := Rewind{r.counter(), r.counter(), r.counter()}
		r.check(w.Start <= w.At && w.To < w.At, "its rollbacks are impossible")
		r.check(len(j.Rewinds) == 0 || w.Start > j.Rewinds[len(j.Rewinds)-1].At, "its rollbacks are not in order")
		j.Rewinds = append(j.Rewinds, w)
	}
	r.check(j.Number > 0 && j.Number != j.Parent, "its number is impossible")
	r.check((j.Owner.Namespace == "") == (j.Owner.Name == ""), "its agent has half a name")
	r.check((j.Parent == 0) == (j.Position == 0) && (j.Parent != 0 || j.From == 0 && j.Inherited == 0 && j.InheritedBytes == 0), "it inherits from nobody")
}

func (e *Effect) appendBody(dst []byte) []byte {
	dst = appendString(appendUvarints(dst, e.Journal, e.Sequence), e.ID)
	dst = append(dst, byte(e.State), byte(e.Policy), flags(e.Resolved, e.Continues))
	dst = append(append(dst, e.Nonce[:]...), e.Input[:]...)
	dst = appendString(appendString(appendString(appendString(dst, e.Key), e.Description), e.Instance), e.Reason)
	dst = appendUvarints(dst, uint64(e.Attempts), e.Epoch, e.Head, uint64(nanos(e.BegunAt)), uint64(nanos(e.FinishedAt)), e.Version, e.Since, uint64(e.Revision))
	return append(dst, e.Result...)
}

func (e *Effect) parseBody(r *itemReader) {
	e.Journal, e.Sequence, e.ID = r.counter(), r.counter(), r.name()
	e.State, e.Policy = hawser.EffectState(r.byte()), hawser.EffectPolicy(r.byte())
	set := r.flags(2)
	e.Resolved, e.Continues = set&1 != 0, set&2 != 0
	copy(e.Nonce[:], r.take(len(e.Nonce)))
	copy(e.Input[:], r.take(len(e.Input)))
	e.Key, e.Description, e.Instance, e.Reason = r.string(), r.string(), r.string(), r.string()
	e.Attempts, e.Epoch, e.Head = r.atMost(1<<31), r.counter(), r.counter()
	e.BegunAt, e.FinishedAt = r.time(), r.time()
	e.Version, e.Since, e.Revision = r.counter(), r.counter(), hawser.Revision(r.counter())
	e.Result = r.take(len(r.b))
	e.ResultSize = int64(len(e.Result))
	r.check(e.Journal > 0 && e.Sequence > 0, "it is in no journal")
	r.check(e.State >= hawser.EffectOpen && e.State <= hawser.EffectRetry && e.Policy.Valid(), "its state or policy is unknown")
	r.check(e.State.Finished() == (e.Since != 0) && (e.State.Finished() || e.Version == 0), "its end does not fit its state")
	r.check(e.State == hawser.EffectDone || len(e.Result) == 0, "it has a result and is not done")
}

func (t *Transaction) appendBody(dst []byte) []byte {
	dst = appendString(appendString(dst, t.ID.Namespace), t.ID.ID)
	dst = append(append(dst, flags(t.Past, t.Manual), byte(t.State)), t.Digest[:]...)
	dst = appendUvarints(dst, uint64(t.Begun), uint64(t.Deadline), uint64(t.Decided), t.BegunAt, t.DecidedAt)
	dst = appendUvarints(appendString(dst, t.Reason), uint64(len(t.Participants)))
	for i := range t.Participants {
		p := &t.Participants[i]
		dst = append(appendString(dst, p.Name), byte(p.Vote), flags(p.Quiet, p.Acknowledged, p.Resolved))
		dst = appendString(append(appendUvarints(dst, p.Epoch, p.Version), p.Digest[:]...), p.Reason)
	}
	return dst
}

func (t *Transaction) parseBody(r *itemReader) {
	t.ID = hawser.TxnID{Namespace: r.name(), ID: r.name()}
	set := r.flags(2)
	t.Past, t.Manual, t.State = set&1 != 0, set&2 != 0, hawser.TxnState(r.byte())
	copy(t.Digest[:], r.take(len(t.Digest)))
	t.Begun, t.Deadline, t.Decided, t.BegunAt, t.DecidedAt = r.int63(), r.int63(), r.int63(), r.counter(), r.counter()
	t.Reason = r.string()
	for range r.count(minParticipant) {
		p := Participant{Name: r.name(), Vote: hawser.Vote(r.byte())}
		set := r.flags(3)
		p.Quiet, p.Acknowledged, p.Resolved = set&1 != 0, set&2 != 0, set&4 != 0
		p.Epoch, p.Version = r.counter(), r.counter()
		copy(p.Digest[:], r.take(len(p.Digest)))
		p.Reason = r.string()
		t.Participants = append(t.Participants, p)
	}
	r.check(t.BegunAt > 0 && t.State.Decided() == (t.DecidedAt > 0), "its revisions do not fit its state")
}

// minParticipant and minRollback are the minimum encoded sizes of a participant and a rollback.
const (
	minParticipant = 2 + 1 + 1 + 2 + 32 + 1
	minRollback    = 16 + 2 + 1 + 2
)

func (c *Cut) appendBody(dst []byte) []byte {
	dst = append(appendString(appendString(dst, c.Name.Namespace), c.Name.Name), c.Digest[:]...)
	dst = appendString(append(appendString(dst, c.Label), flags(c.ByPrefix)), c.Prefix)
	dst = appendUvarints(dst, uint64(c.Created), c.Revision, uint64(len(c.Agents)))
	for _, a := range c.Agents {
		dst = appendUvarints(appendString(dst, a.Name), a.Number)
	}
	dst = appendUvarints(dst, c.RolledBack, uint64(len(c.Rollbacks)))
	for i := range c.Rollbacks {
		b := &c.Rollbacks[i]
		dst = append(appendUvarints(append(dst, b.Nonce[:]...), b.Revision, uint64(b.Time)), flags(b.LeaveOut))
		dst = appendUvarints(appendString(appendString(dst, b.Instance), b.Reason), b.Made...)
	}
	return dst
}

func (c *Cut) parseBody(r *itemReader) {
	c.Name = hawser.AgentID{Namespace: r.name(), Name: r.name()}
	copy(c.Digest[:], r.take(len(c.Digest)))
	c.Label, c.ByPrefix, c.Prefix = r.string(), r.flags(1) != 0, r.string()
	c.Created, c.Revision = r.int63(), r.counter()
	for i := range r.count(3) {
		a := CutAgent{r.name(), r.counter()}
		r.check(a.Number > 0 && (i == 0 || a.Name > c.Agents[i-1].Name), "its agents are not in order")
		c.Agents = append(c.Agents, a)
	}
	c.RolledBack = r.counter()
	for range r.count(minRollback + len(c.Agents)) {
		var b CutRollback
		copy(b.Nonce[:], r.take(len(b.Nonce)))
		b.Revision, b.Time, b.LeaveOut = r.counter(), r.int63(), r.flags(1) != 0
		b.Instance, b.Reason, b.Made = r.string(), r.string(), make([]uint64, len(c.Agents))
		for i := range b.Made {
			b.Made[i] = r.counter()
		}
		c.Rollbacks = append(c.Rollbacks, b)
	}
	r.check(c.Revision > 0 && len(c.Agents) > 0 && uint64(len(c.Rollbacks)) <= c.RolledBack, "its counters are impossible")
}

// counter reads a number that is small enough to be incremented without overflow.
func (r *itemReader) counter() uint64 {
	v := r.uvarint()
	r.check(v < 1<<62, "it holds an absurd number")
	return v
}

func (r *itemReader) optionalName() string {
	s := r.string()
	r.check(s == "" || validName(s), "it holds a name that is not valid")
	return s
}

// time reads unix nanoseconds, 0 for the zero time.
func (r *itemReader) time() time.Time {
	if v := r.int63(); v != 0 {
		return time.Unix(0, v).UTC()
	}
	return time.Time{}
}

// nanos returns unix nanoseconds, 0 for the zero time.
func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func appendLabels(dst []byte, labels map[string]string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(labels)))
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		dst = appendString(appendString(dst, key), labels[key])
	}
	return dst
}
