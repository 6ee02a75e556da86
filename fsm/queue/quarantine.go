// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/layout"
)

// maxQuarantineDelay limits the backoff of a quarantined agent. It is part of [table.Level9].
const maxQuarantineDelay = time.Minute

// quarantineDelay returns the min postponement of a quarantined agent. Workers derive their backoff from
// the failures, which do not grow in a quarantine. The delay is therefore the age of the agent's recovery
// record, which doubles from one postponement to the next. isQuarantined is false below [table.Level9].
func (x Index) quarantineDelay(id hawser.AgentID) (delay time.Duration, isQuarantined bool, err error) {
	if x.State.Level < table.Level9 {
		return 0, false, nil
	}
	id.Name = layout.RecordName(id.Name)
	record, err := x.Agent(id)
	if err != nil || record.Live == 0 {
		return 0, false, err
	}
	head, err := x.Record(id, record.Live)
	if err != nil || head == nil {
		return 0, false, table.DamagedOr(err, "record", id, record.Live)
	}
	if !layout.IsQuarantine(head.Labels) {
		return 0, false, nil
	}
	return min(time.Duration(x.State.Time-head.Created), maxQuarantineDelay), true, nil
}
