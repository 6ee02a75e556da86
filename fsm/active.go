// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// ActiveAgents returns the names of the agents under prefix that are claimed, or whose newest version
// is not older than since. It omits agents without a version. It returns at most limit names, and pages
// like [View.Waiting].
func (v *View) ActiveAgents(namespace, prefix, after string, since time.Time, limit int) (names []string, last string, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, "", err
	}
	versions := forwardReader{Snapshot: v.Snap}
	var key []byte
	scanned := 0
	err = v.eachName(s, after, func(id hawser.AgentID, rec *table.AgentRecord, _ bool) (bool, error) {
		if rec.Live != 0 {
			head, err := table.ReadVersion(&versions, &key, id, rec.Live)
			if err != nil {
				return false, err
			}
			if head == nil {
				return false, table.DamagedKey("record", id, rec.Live)
			}
			if rec.Busy || head.Created >= since.UnixNano() {
				names = append(names, id.Name)
			}
		}
		scanned++
		if scanned == scanWaiting || len(names) == limit {
			last = id.Name
		}
		return last == "", nil
	})
	if err = errors.Join(err, versions.Close()); err != nil {
		return nil, "", err
	}
	return names, last, nil
}
