// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/signal"
	"github.com/hawserdb/hawser/fsm/table"
)

// MaySignal returns the agents that may need a signal. It reads limit agents, and after all agents
// limit inboxes. The first call begins at nil, and the next call at next, which is nil at the end.
func (v *View) MaySignal(from []byte, limit int) (found []hawser.AgentID, next []byte, err error) {
	if from == nil {
		from = []byte{table.PrefixAgent}
	}
	if from[0] == table.PrefixInbox {
		return v.withInbox(from, limit)
	}
	w := newWaits(v)
	err = w.tx.Scan(from, []byte{table.PrefixAgent + 1}, func(key, value []byte) (bool, error) {
		id, ok := table.SplitAgentKey(key)
		rec, err := table.Parse[table.AgentRecord](value)
		if !ok || err != nil {
			return false, table.DamagedKey("agent", id, 0)
		}
		head, err := table.ReadVersion(&w.versions, &w.key, id, rec.Live)
		if head != nil && maySignal(id.Name, head.Labels) {
			found = append(found, signal.Subject(id))
		}
		if limit--; limit == 0 {
			next = append(bytes.Clone(key), 0)
		}
		return next == nil, err
	})
	if err = errors.Join(err, w.close()); err != nil || next != nil {
		return found, next, err
	}
	more, next, err := v.withInbox([]byte{table.PrefixInbox}, limit)
	return append(found, more...), next, err
}

func maySignal(name string, labels signal.Labels) bool {
	_, asks := labels.Question(name)
	_, isDue := labels.Due()
	return asks || isDue && strings.HasPrefix(name, signal.Runs) || labels.IsQuarantine() && strings.HasPrefix(name, signal.Records)
}

// withInbox is the part of MaySignal that returns agents with messages. Such an agent may have no version.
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
