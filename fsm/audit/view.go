// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"sort"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxScan limits the entries that one [Log.Read] call scans.
const maxScan = 10_000

// Log reads the audit log of one snapshot.
type Log struct {
	from getter
	meta *metadata
}

// Of returns the audit log stored in src. An error must stop the node.
func Of(src table.Source) (*Log, error) {
	from := getter(func(key []byte) ([]byte, error) {
		value, _, err := src.Get(key)
		return value, err
	})
	b, err := from.metadata()
	return &Log{from: from, meta: b}, err
}

// Settings returns the log's settings.
func (l *Log) Settings() Settings { return l.meta.Settings }

// Stale reports whether any audit entry or cluster history event has expired at cluster time now.
func (l *Log) Stale(now int64) (bool, error) {
	for i, s := range l.meta.queues {
		if s.first == s.next {
			continue
		}
		if _, at, err := l.from.valueAndHeader(i, s.first); err != nil || l.meta.expired(at, now) {
			return err == nil, err
		}
	}
	return false, nil
}

// Query selects audit entries. A zero field matches all entries.
type Query struct {
	// After selects the entries with a higher sequence number. Since and Before bound the time, in
	// Unix nanoseconds.
	After         uint64
	Since, Before int64
	Identity      string
	// Subject selects the entries about a namespace or an agent in it. A name that ends with a
	// slash selects all names under it.
	Subject hawser.AgentID
	// Version selects the entries about one version of the agent.
	Version uint64
	// Refused selects calls that were refused.
	Refused bool
}

func (q *Query) matches(e *Entry) bool {
	switch {
	case q.Identity != "" && e.Identity != q.Identity,
		q.Refused && e.Code == hawser.CodeOK,
		q.Version != 0 && !e.concerns(q.Version):
		return false
	}
	return concerns(q.Subject, e.Subject)
}

// concerns reports whether id matches wanted. An empty name matches the whole namespace, and a name
// that ends with a slash matches all names under it.
func concerns(wanted, id hawser.AgentID) bool {
	switch {
	case wanted.Namespace != "" && id.Namespace != wanted.Namespace:
		return false
	case strings.HasSuffix(wanted.Name, "/"):
		return strings.HasPrefix(id.Name+"/", wanted.Name)
	}
	return wanted.Name == "" || id.Name == wanted.Name
}

// Read returns up to limit matching entries in order. It scans at most 10,000 entries. If more is
// true, pass last as q.After to continue.
func (l *Log) Read(q Query, limit int) (entries []*Entry, last uint64, more bool, err error) {
	last, more, err = l.scanQueues(changeQueue, span{q.After, q.Since, q.Before}, limit, func(value []byte) (bool, error) {
		e, err := table.Parse[Entry](value)
		if err != nil || !q.matches(e) {
			return false, err
		}
		entries = append(entries, e)
		return true, nil
	})
	return entries, last, more, err
}

// MomentQuery selects events of the cluster history. A zero field matches all events.
type MomentQuery struct {
	// After, Since and Before are as in [Query].
	After         uint64
	Since, Before int64
	// Agent selects the events about one agent, about all agents under a name that ends with a
	// slash, or about a namespace.
	Agent hawser.AgentID
	// Sees reports whether the caller may see the history of an agent. For events about a node's
	// conditions, such as a slow disk, it is called with the zero ID. If Sees is nil, the caller
	// may see everything.
	Sees func(hawser.AgentID) bool
}

func (q *MomentQuery) matches(m *Moment) bool {
	if q.Agent.Namespace != "" && !concerns(q.Agent, m.Agent) {
		return false
	}
	isOpen := !m.Kind.IsOfAgent() && m.Kind != hawser.MomentConditionBegan && m.Kind != hawser.MomentConditionEnded
	return q.Sees == nil || isOpen || q.Sees(m.Agent)
}

// Moments is like [Log.Read], but reads the events of the cluster history.
func (l *Log) Moments(q MomentQuery, limit int) (moments []*Moment, last uint64, more bool, err error) {
	last, more, err = l.scanQueues(nodeQueue, span{q.After, q.Since, q.Before}, limit, func(value []byte) (bool, error) {
		m, err := table.Parse[Moment](value)
		if err != nil || !q.matches(m) {
			return false, err
		}
		moments = append(moments, m)
		return true, nil
	})
	return moments, last, more, err
}

// span holds the bounds of an audit log query. The field after is a lower bound on the sequence
// number, and the fields since and before bound the time.
type span struct {
	after         uint64
	since, before int64
}

// scanQueues reads two of the audit log's queues, those with the indexes queue and queue+1, merged
// in sequence order. It calls take with each record until take has accepted limit records.
func (l *Log) scanQueues(queue int, in span, limit int, take func(value []byte) (bool, error)) (last uint64, more bool, err error) {
	last = in.after
	var at [2]uint64
	var values [2][]byte
	var stamps [2]header
	step := func(i int) (err error) {
		values[i] = nil
		if at[i] < l.meta.queues[queue+i].next {
			values[i], stamps[i], err = l.from.valueAndHeader(queue+i, at[i])
		}
		at[i]++
		return err
	}
	for i := range at {
		if at[i], err = l.find(queue+i, in); err == nil {
			err = step(i)
		}
		if err != nil {
			return 0, false, err
		}
	}
	for taken, scanned := 0, 0; values[0] != nil || values[1] != nil; scanned++ {
		i := 0
		if values[0] == nil || values[1] != nil && stamps[1].Sequence < stamps[0].Sequence {
			i = 1
		}
		switch {
		case in.before != 0 && stamps[i].Time >= in.before:
			return last, false, nil
		case taken == limit || scanned == maxScan:
			return last, true, nil
		}
		last = stamps[i].Sequence
		is, err := take(values[i])
		if err != nil {
			return 0, false, table.Damaged("audit trail", err)
		}
		if is {
			taken++
		}
		if err := step(i); err != nil {
			return 0, false, err
		}
	}
	return last, false, nil
}

// find returns the number of the first record in one of the log's queues that satisfies the query's
// lower bounds on sequence number and time.
func (l *Log) find(queue int, in span) (uint64, error) {
	s := l.meta.queues[queue]
	var failed error
	n := sort.Search(int(s.next-s.first), func(n int) bool {
		_, at, err := l.from.valueAndHeader(queue, s.first+uint64(n))
		if err != nil {
			failed = err
			return true
		}
		return at.Sequence > in.after && at.Time >= in.since
	})
	return s.first + uint64(n), failed
}
