// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// KeepCommits marks a save that does not end the agent's step. The transactions of that step therefore
// stay; see package step.
type KeepCommits struct {
	// Except lists the scopes whose transactions the save forgets nevertheless.
	Except []table.StepScope
}

// Fields implements [table.Record].
func (k *KeepCommits) Fields(f *table.Fields) {
	for i := range table.Items(f, len(table.StepScope{}), &k.Except) {
		f.Raw(k.Except[i][:])
	}
}

// forgetCommits forgets the transactions of the step that an executed save has ended. Only an owner
// runs steps, so a save without a fence forgets none.
func (s *Save) forgetCommits(c Histories, a *table.Agent) error {
	if s.Fence == 0 {
		return nil
	}
	if s.Keep == nil {
		return c.Steps.Forget(a)
	}
	for _, scope := range s.Keep.Except {
		if err := c.Steps.ForgetScope(a, scope); err != nil {
			return err
		}
	}
	return nil
}

// labelUnfinished is the label of a version that a worker has saved in the middle of a step.
const labelUnfinished = "hawser.unfinished"

// keepsLastError reports whether the failed step of an agent is still pending after the version rec: rec is a
// commit, or a worker's save in the middle of the step.
func keepsLastError(rec *table.VersionRecord) bool {
	isMidStep := rec.Kind == hawser.RequestSave && rec.Epoch != 0 && rec.Labels[labelUnfinished] != ""
	return isMidStep || rec.Kind == hawser.RequestTxn
}
