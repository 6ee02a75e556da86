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
func (s *SendCreating) Apply(tx *table.Tx) (table.Result, error) { return s.apply(tx, nil) }

func (s *SendCreating) apply(tx *table.Tx, tags []string) (table.Result, error) {
	c := Of(tx)
	return s.Send(tx, func(instance string) (refusal, err error) {
		missing, refusal, err := c.checkRecipients("send", []recipient{{id: s.Agent, tags: tags}})
		if err != nil || refusal != nil {
			return refusal, err
		}
		return nil, c.createEmpty(missing, instance)
	})
}

// SendTagging is a [SendCreating] that gives the new agent tags. An existing agent keeps its tags.
type SendTagging struct {
	SendCreating
	// Tags is sorted.
	Tags []string
}

// Fields implements [table.Record]. The message is last, because it ends with optional fields.
func (s *SendTagging) Fields(f *table.Fields) {
	table.TagList(f, &s.Tags)
	s.SendCreating.Fields(f)
}

// Apply implements fsm.Command.
func (s *SendTagging) Apply(tx *table.Tx) (table.Result, error) {
	if !isTagList(s.Tags) {
		return tx.Refuse(table.Invalid("send", "invalid tags"))
	}
	return s.apply(tx, s.Tags)
}

func isTagList(list []string) bool {
	tags := table.Tags{List: list}
	return tags.IsValid()
}

// recipient is an agent that a message creates if it is missing.
type recipient struct {
	id   hawser.AgentID
	tags []string
	// isClaimed is set if the agent's owner is about to save the first version. That save would conflict
	// with an empty version.
	isClaimed bool
}

// recipientsToCreate returns the other agents that s must create if they are missing. Each has the tags of
// all its messages.
func (s *Save) recipientsToCreate() (all []recipient) {
	for _, e := range s.Emit {
		if !e.Create || e.Agent == s.Agent {
			continue
		}
		i := slices.IndexFunc(all, func(r recipient) bool { return r.id == e.Agent })
		if i < 0 {
			all = append(all, recipient{id: e.Agent, tags: e.Tags})
			continue
		}
		all[i].tags = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[i].tags, e.Tags))))
	}
	return all
}

// TagsRecipients reports whether s sends a message with tags for its recipient.
func (s *Save) TagsRecipients() bool {
	return slices.ContainsFunc(s.Emit, func(e inbox.Emission) bool { return len(e.Tags) > 0 })
}

func (s *Save) hasValidRecipientTags() bool {
	if !s.TagsRecipients() {
		return true
	}
	if slices.ContainsFunc(s.Emit, func(e inbox.Emission) bool { return len(e.Tags) > 0 && !e.Create }) {
		return false
	}
	return !slices.ContainsFunc(s.recipientsToCreate(), func(r recipient) bool { return !isTagList(r.tags) })
}

// checkRecipients returns the wanted recipients that have no version yet, or a refusal if they cannot
// be created. The argument others describes any other versions that the command adds, for the quota
// check.
func (c Histories) checkRecipients(op string, wanted []recipient, others ...quota.Growth) (missing []recipient, refusal, err error) {
	for _, r := range wanted {
		a, err := c.Agent(r.id)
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
		r.isClaimed = owner != nil && a.Deleted <= owner.Since
		missing = append(missing, r)
		if r.isClaimed {
			continue
		}
		if refusal, err := c.checkLock(a); err != nil || refusal != nil {
			return nil, refusal, err
		}
		others = append(others, quota.Growth{Agent: a})
	}
	refusal, err = quota.Check(c.Tx, op, others...)
	return missing, refusal, err
}

// createEmpty gives each recipient an empty first version with its tags. For a claimed recipient, it keeps
// the tags until the owner saves.
func (c Histories) createEmpty(recipients []recipient, instance string) error {
	for _, r := range recipients {
		if r.isClaimed {
			if err := c.Inboxes.KeepFirstTags(r.id, r.tags); err != nil {
				return err
			}
			continue
		}
		a, err := c.Agent(r.id)
		if err != nil {
			return err
		}
		empty := record.Content{Kind: record.Keyframe, Encoding: record.Raw, CRC32C: record.Checksum(nil)}
		s := Save{Instance: instance, SHA256: sha256.Sum256(nil), Content: empty}
		unique := sha256.Sum256(fmt.Appendf(nil, "create %s %d", a.ID, a.Head))
		copy(s.Request.Nonce[:], unique[:])
		a.WriteEpoch = 0
		rec := s.record(c.newSegment(table.Place{}, record.Chain{}, Stored{Content: empty}), 0)
		rec.Tags.List = r.tags
		if _, err := c.AddVersion(a, rec, false); err != nil {
			return err
		}
	}
	return nil
}
