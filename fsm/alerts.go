// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/table"
)

// MaySignal returns agents that may need an alert. Each call reads up to limit keys per key family,
// in this order: agents with a version, agents without a version, inboxes. Pass nil as from in the
// first call, and the returned next in later calls. next is nil when the scan is complete.
func (v *View) MaySignal(from []byte, limit int) (found []hawser.AgentID, next []byte, err error) {
	if from == nil {
		from = []byte{table.PrefixAgent}
	}
	for _, family := range []byte{table.PrefixAgent, table.PrefixTombstone} {
		if from[0] != family {
			continue
		}
		more, next, err := v.maySignalIn(from, limit)
		if found = append(found, more...); err != nil || next != nil {
			return found, next, err
		}
		if from = []byte{table.PrefixTombstone}; family == table.PrefixTombstone {
			from = []byte{table.PrefixInbox}
		}
	}
	more, next, err := v.withInbox(from, limit)
	return append(found, more...), next, err
}

// maySignalIn scans agent records for MaySignal. It starts at the key from, and covers the keys
// with the same first byte.
func (v *View) maySignalIn(from []byte, limit int) (found []hawser.AgentID, next []byte, err error) {
	w := newWaitingScanner(v)
	err = w.tx.Scan(from, []byte{from[0] + 1}, func(key, value []byte) (bool, error) {
		id, ok := table.SplitAgentKey(key)
		rec, err := table.Parse[table.AgentRecord](value)
		if !ok || err != nil {
			return false, table.DamagedKey("agent", id, 0)
		}
		if limit--; limit == 0 {
			next = append(bytes.Clone(key), 0)
		}
		hasEffect, err := w.journals.HasAsking(rec)
		if hasEffect {
			found = append(found, id)
		}
		if err != nil || rec.Live == 0 {
			return next == nil, err
		}
		head, err := table.ReadVersion(&w.versions, &w.key, id, rec.Live)
		if head != nil && maySignal(id.Name, head.Labels, rec.Busy || v.State.Level < table.Level4) {
			found = append(found, alert.Subject(id))
		}
		return next == nil, err
	})
	return found, next, errors.Join(err, w.close())
}

// maySignal reports whether an agent's labels may call for an alert. If checkRun is false, it
// ignores whether a durable run is due, because the index of due agents covers that run.
func maySignal(name string, labels alert.Labels, checkRun bool) bool {
	_, asks := labels.Question(name)
	_, isDue := labels.Due()
	return asks || labels[hawser.LabelCrashed] != "" || checkRun && isDue && strings.HasPrefix(name, alert.Runs) || labels.IsQuarantine() && strings.HasPrefix(name, alert.Records)
}

// withInbox lists the agents that have messages in their inboxes, so that MaySignal can check them
// for alerts. An agent can have messages without having a version.
func (v *View) withInbox(from []byte, limit int) (found []hawser.AgentID, next []byte, err error) {
	it, err := v.Snap.Iter(from, []byte{table.PrefixInbox + 1})
	if err != nil {
		return nil, nil, err
	}
	for more := it.Next(); more; limit-- {
		if limit == 0 {
			next = bytes.Clone(it.Key())
			break
		}
		ref, _, isMessage := table.SplitRef(it.Key()[1:])
		if !isMessage {
			more = it.Next()
			continue
		}
		found = append(found, ref.Agent)
		more = it.Seek(append(table.AgentKey(nil, table.PrefixInbox, ref.Agent), 1))
	}
	return found, next, it.Close()
}
