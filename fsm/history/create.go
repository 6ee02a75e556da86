// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// SendCreating is an [inbox.SendMessage] that gives a missing recipient an empty first version.
type SendCreating struct{ inbox.SendMessage }

// Traits implements fsm.Treated.
func (s *SendCreating) Traits() table.Traits {
	t := s.SendMessage.Traits()
	t.New = table.NewName{Op: "send", ID: s.Agent}
	return t
}

// Apply implements fsm.Command.
func (s *SendCreating) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	return s.Send(tx, func(instance string) (refusal, err error) {
		missing, refusal, err := c.checkRecipients("send", []hawser.AgentID{s.Agent})
		if err != nil || refusal != nil {
			return refusal, err
		}
		return nil, c.createEmpty(missing, instance)
	})
}

// recipientsToCreate returns the other agents that s must create if they are missing.
func (s *Save) recipientsToCreate() (ids []hawser.AgentID) {
	for _, e := range s.Emit {
		if e.Create && e.Agent != s.Agent && !slices.Contains(ids, e.Agent) {
			ids = append(ids, e.Agent)
		}
	}
	return ids
}

// checkRecipients returns the message recipients among ids that do not exist yet, or a refusal if
// they cannot be created. The argument others describes any other versions that the command adds,
// for the quota check.
func (c Histories) checkRecipients(op string, ids []hawser.AgentID, others ...quota.Growth) (missing []*table.Agent, refusal, err error) {
	for _, id := range ids {
		a, err := c.Agent(id)
		if err != nil {
			return nil, nil, err
		}
		if a.Live != 0 {
			continue
		}
		owner, err := c.Owner(a)
		if err != nil {
			return nil, nil, err
		}
		if owner != nil && a.Deleted <= owner.Since {
			continue // do not create the agent: its owner is about to save the first version, and that save would conflict
		}
		if refusal, err := c.checkLock(a); err != nil || refusal != nil {
			return nil, refusal, err
		}
		missing, others = append(missing, a), append(others, quota.Growth{Agent: a})
	}
	refusal, err = quota.Check(c.Tx, op, others...)
	return missing, refusal, err
}

// createEmpty gives each agent an empty first version.
func (c Histories) createEmpty(agents []*table.Agent, instance string) error {
	for _, a := range agents {
		empty := record.Content{Kind: record.Keyframe, Encoding: record.Raw, CRC32C: record.Checksum(nil)}
		s := Save{Instance: instance, SHA256: sha256.Sum256(nil), Content: empty}
		unique := sha256.Sum256(fmt.Appendf(nil, "create %s %d", a.ID, a.Head))
		copy(s.Request.Nonce[:], unique[:])
		a.WriteEpoch = 0
		at := c.newSegment(table.Place{}, record.Chain{}, Stored{Content: empty})
		if _, err := c.AddVersion(a, s.record(at, 0), false); err != nil {
			return err
		}
	}
	return nil
}
