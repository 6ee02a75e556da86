// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits on the number of prefixes registered with [Serve] are part of [table.Level4] and
// must not change.
const maxServedPerNamespace, maxServed = 1_000, 10_000

// servedShare limits the served prefixes of one identity. The identity may add a prefix while it has
// fewer than servedShare times the free ones, in the namespace and in the cluster. It thus gets 90 %
// of the prefixes that others do not use. The value is part of [table.Level5] and must not change.
const servedShare = 9

// served is an agent name prefix that was registered with [Serve]. Its agents are in its queue even
// without a queue label. owner is [Serve].Owner, and is stored from [table.Level5] on.
type served struct {
	prefix, wakeLabel, owner string
	// votes is [Serve].Votes, and is stored from [table.Level9] on.
	votes bool
}

// servedRow holds the prefixes of a namespace that were registered with [Serve], in ascending
// order.
type servedRow struct {
	table.Row
	namespace string
	prefixes  []served
}

var servedRows = table.Family[string, *servedRow]{
	Prefix: table.PrefixServed, What: "served prefixes of namespace", Cached: true,
	New: func(namespace string) *servedRow { return &servedRow{namespace: namespace} },
}

// AppendKey implements [table.Keyed].
func (r *servedRow) AppendKey(dst []byte) []byte {
	return append(append(dst, table.PrefixServed), r.namespace...)
}

// Exists implements [table.Keyed].
func (r *servedRow) Exists() bool { return len(r.prefixes) > 0 }

// Fields implements [table.Record].
func (r *servedRow) Fields(f *table.Fields) {
	f.Format()
	for i := range table.Items(f, 2, &r.prefixes) {
		f.String(&r.prefixes[i].prefix, &r.prefixes[i].wakeLabel)
	}
	hasOwner := func(s served) bool { return s.owner != "" }
	hasVotes := func() bool { return slices.ContainsFunc(r.prefixes, func(s served) bool { return s.votes }) }
	if f.More(slices.ContainsFunc(r.prefixes, hasOwner) || hasVotes()) {
		for i := range r.prefixes {
			f.String(&r.prefixes[i].owner)
		}
		if f.More(hasVotes()) {
			for i := range r.prefixes {
				f.Bool(&r.prefixes[i].votes)
			}
			f.Check(hasVotes())
		}
		f.Check(slices.ContainsFunc(r.prefixes, hasOwner) || hasVotes())
	}
}

func (r *servedRow) find(prefix string) (int, bool) {
	return slices.BinarySearchFunc(r.prefixes, prefix, func(s served, prefix string) int { return strings.Compare(s.prefix, prefix) })
}

// servedAbove returns the longest prefix of the agent's name that was registered with [Serve], or
// nil if there is none.
func (x Index) servedAbove(id hawser.AgentID) (s *served, err error) {
	if x.State.Served == 0 {
		return s, nil
	}
	row, err := servedRows.Get(x.Tx, id.Namespace)
	for end := len(id.Name); err == nil && end > 0 && row.Exists(); end = strings.LastIndexByte(id.Name[:end], '/') {
		if i, ok := row.find(id.Name[:end]); ok {
			return &row.prefixes[i], nil
		}
	}
	return s, err
}

// ServedPrefix returns the longest prefix of an agent's name that was registered with [Serve], or "".
// votes reports whether it was registered for votes.
func (x Index) ServedPrefix(id hawser.AgentID) (prefix string, votes bool, err error) {
	s, err := x.servedAbove(id)
	if s == nil {
		return "", false, err
	}
	return s.prefix, s.votes, nil
}

// AnswersByWorker reports whether the questions in an agent's inbox wait for a worker, and not for a person,
// because each message makes the agent due. It reports false below [table.Level11].
func (x Index) AnswersByWorker(a *table.Agent) (bool, error) {
	if a.Live == 0 || x.State.Level < table.Level11 {
		return false, nil
	}
	head, err := x.Record(a.ID, a.Live)
	if err != nil || head == nil {
		return false, table.DamagedOr(err, "record", a.ID, a.Live)
	}
	r, isQueued, err := x.rulesOf(a.ID, head)
	return isQueued && r.listen && !r.isFinished, err
}

// Serve registers an agent name prefix as a queue. The agents under the prefix are then in that
// queue even without a queue label. Serve starts reindexing the existing agents, and does not
// change the revision.
type Serve struct {
	// Prefix holds the namespace and the agent name prefix to register.
	Prefix hawser.AgentID
	// WakeLabel names a label that holds an agent's wake time if the label [hawser.LabelWake] is
	// missing. An empty WakeLabel leaves the prefix's registered wake label unchanged.
	//
	// A prefix with a wake label belongs to programs that predate the index and write without
	// claims. A [Claim] therefore only reserves its agents, and does not make their writes require
	// a fence.
	WakeLabel string
	// Owner is the identity against whose share a new prefix counts. It is empty without access
	// control, and needs [table.Level5].
	Owner string
	// Votes makes transactions wake the prefix's agents, until [Unserve]. If it is false, that setting
	// stays unchanged. It needs [table.Level9].
	Votes bool
}

// Fields implements [table.Record].
func (s *Serve) Fields(f *table.Fields) {
	f.Agent(&s.Prefix)
	f.String(&s.WakeLabel)
	if f.More(s.FieldLevel() != 0) {
		f.String(&s.Owner)
		if f.More(s.Votes) {
			f.Bool(&s.Votes)
			f.Check(s.Votes)
		}
		f.Check(s.FieldLevel() != 0)
	}
}

// FieldLevel returns the feature level that the command's fields need.
func (s *Serve) FieldLevel() uint32 {
	if s.Votes {
		return table.Level9
	}
	if s.Owner != "" {
		return table.Level5
	}
	return 0
}

// Traits implements fsm.Treated.
func (s *Serve) Traits() table.Traits {
	return table.Traits{New: table.NewName{Op: "serve", ID: s.Prefix, IsPrefix: true}}
}

// Note implements [audit.Noted].
func (s *Serve) Note() *audit.Note { return &audit.Note{Action: "serve prefix", Subject: s.Prefix} }

// IsDone reports whether the prefix is already registered as s requests, so that applying s would
// change nothing.
func (s *Serve) IsDone(tx *table.Tx) (bool, error) {
	row, err := servedRows.Get(tx, s.Prefix.Namespace)
	if err != nil {
		return false, err
	}
	i, ok := row.find(s.Prefix.Name)
	return ok && s.update(row.prefixes[i]) == row.prefixes[i], nil
}

// update returns a registered prefix with the settings of s.
func (s *Serve) update(p served) served {
	p.wakeLabel = cmp.Or(s.WakeLabel, p.wakeLabel)
	p.votes = p.votes || s.Votes
	return p
}

// Apply implements fsm.Command.
func (s *Serve) Apply(tx *table.Tx) (table.Result, error) {
	if !isPrefix(s.Prefix) || len(s.WakeLabel) > maxLabel {
		return tx.Refuse(table.Invalid("serve", "invalid prefix or wake label"))
	}
	if isDone, err := s.IsDone(tx); isDone || err != nil {
		return tx.Result(), err
	}
	row, err := servedRows.Get(tx, s.Prefix.Namespace)
	if err != nil {
		return table.Result{}, err
	}
	switch i, ok := row.find(s.Prefix.Name); {
	case ok:
		row.prefixes[i] = s.update(row.prefixes[i])
	case len(row.prefixes) >= maxServedPerNamespace || tx.State.Served >= maxServed:
		return tx.Refuse(hawser.Errorf(hawser.CodeRefused, "serve", s.Prefix.String(),
			"the limit of %d served prefixes per namespace or %d per cluster is reached; serve a shorter prefix, or remove unused prefixes", maxServedPerNamespace, maxServed))
	default:
		if refusal, err := s.takeShare(Index{Tx: tx}, row); err != nil || refusal != nil {
			return tx.RefuseOr(refusal, err)
		}
		row.prefixes = slices.Insert(row.prefixes, i, served{s.Prefix.Name, s.WakeLabel, s.Owner, s.Votes})
		tx.State.Served++
	}
	row.Changed = true
	return tx.Result(), Index{Tx: tx}.StartBackfill(s.Prefix)
}

// takeShare counts a new prefix of a namespace against its owner's share, unless the share is used
// up.
func (s *Serve) takeShare(x Index, row *servedRow) (refusal, err error) {
	if s.Owner == "" {
		return nil, nil
	}
	var inCluster serverRecord
	key := keyOf(familyServer, s.Owner)
	if _, err := x.load(key, &inCluster); err != nil {
		return nil, err
	}
	inNamespace := 0
	for _, other := range row.prefixes {
		if other.owner == s.Owner {
			inNamespace++
		}
	}
	if inNamespace >= servedShare*(maxServedPerNamespace-len(row.prefixes)) || inCluster.prefixes >= servedShare*(maxServed-x.State.Served) {
		return hawser.Errorf(hawser.CodeRefused, "serve", s.Prefix.String(),
			`%s has used up its share of served prefixes, with %d in the namespace and %d in the cluster; serve a shorter prefix, or ask an operator to remove unused prefixes with "hawser queue remove"`,
			s.Owner, inNamespace, inCluster.prefixes), nil
	}
	inCluster.prefixes++
	x.Put(key, table.Encode(nil, &inCluster))
	return nil, nil
}

// returnShare removes a prefix from the count of its owner.
func (x Index) returnShare(owner string) error {
	if owner == "" {
		return nil
	}
	var rec serverRecord
	key := keyOf(familyServer, owner)
	switch _, err := x.load(key, &rec); {
	case err != nil:
		return err
	case rec.prefixes == 0:
		return damaged(key)
	case rec.prefixes == 1:
		x.Drop(key)
	default:
		x.Put(key, table.Encode(nil, &serverRecord{rec.prefixes - 1}))
	}
	return nil
}

// serverRecord counts the served prefixes of one identity in all namespaces.
type serverRecord struct{ prefixes uint64 }

// Fields implements [table.Record].
func (r *serverRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&r.prefixes)
}

// Unserve unregisters a prefix that [Serve] registered. It starts reindexing the prefix's agents,
// which removes them from the prefix's queue.
type Unserve struct{ Prefix hawser.AgentID }

// Fields implements [table.Record].
func (u *Unserve) Fields(f *table.Fields) { f.Agent(&u.Prefix) }

// Note implements [audit.Noted].
func (u *Unserve) Note() *audit.Note {
	return &audit.Note{Action: "remove served prefix", Subject: u.Prefix}
}

// Apply implements fsm.Command.
func (u *Unserve) Apply(tx *table.Tx) (table.Result, error) {
	if !isPrefix(u.Prefix) {
		return tx.Refuse(table.Invalid("unserve", "invalid prefix"))
	}
	row, err := servedRows.Get(tx, u.Prefix.Namespace)
	if err != nil {
		return table.Result{}, err
	}
	i, ok := row.find(u.Prefix.Name)
	if !ok {
		return tx.Refuse(table.NotFound("unserve", u.Prefix, "the prefix is not served"))
	}
	if err := (Index{Tx: tx}).returnShare(row.prefixes[i].owner); err != nil {
		return table.Result{}, err
	}
	row.prefixes, row.Changed = slices.Delete(row.prefixes, i, i+1), true
	tx.State.Served--
	return tx.Result(), Index{Tx: tx}.StartBackfill(u.Prefix)
}

func isPrefix(id hawser.AgentID) bool {
	return table.ValidAgent(id) && !strings.HasSuffix(id.Name, "/")
}
