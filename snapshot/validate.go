// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// sectionChecker validates the sequence of one agent's items, as far as that is possible without other
// sections. It keeps only the last item of each type.
type sectionChecker struct {
	agent    *Agent
	segment  *Segment
	content  *Content // the last Content item, a keyframe or a delta
	contents uint64   // number of Content items seen in the current segment
	parts    uint32   // number of Part items seen for the last Content item
	bytes    int64    // total size of the Part items seen
	crc      uint32   // running checksum of the Part items seen
	version  *Version // the last Version item
	versions uint64
}

// add checks the next item. Errors match hawser.ErrCorrupt.
func (s *sectionChecker) add(item Item) error {
	if part, ok := item.(*Part); ok {
		return s.addPart(part)
	}
	if err := s.endContent(); err != nil {
		return err
	}
	switch item := item.(type) {
	case *Agent:
		if s.agent != nil {
			return corruptItem("unexpected agent %s among the items of %s", item.ID, s.agent.ID)
		}
		s.agent = item
		return nil
	case *Segment:
		return s.addSegment(item)
	case *Content:
		return s.addContent(item)
	case *Version:
		return s.addVersion(item)
	}
	return corruptItem("unexpected %s among the items of an agent", item.itemType())
}

func (s *sectionChecker) addSegment(g *Segment) error {
	switch {
	case s.agent == nil || s.versions > 0:
		return corruptItem("segment %d is not between an agent and its versions", g.ID)
	case s.segment != nil && g.ID <= s.segment.ID:
		return corruptItem("segment %d comes after segment %d", g.ID, s.segment.ID)
	}
	if err := s.endSegment(); err != nil {
		return err
	}
	s.segment, s.content, s.contents = g, nil, 0
	return nil
}

func (s *sectionChecker) addContent(c *Content) error {
	g := s.segment
	switch {
	case g == nil || s.versions > 0 || c.Segment != g.ID:
		return corruptItem("content %d of segment %d does not follow its segment", c.Position, c.Segment)
	case s.content != nil && c.Position != s.content.Position+1, s.content == nil && c.Position < g.First,
		s.content == nil && c.Position > g.First && !g.Shared:
		return corruptItem("content %d of segment %d is out of order", c.Position, c.Segment)
	case (c.Kind == record.Keyframe) != (c.Position == g.First && g.Parent == 0):
		return corruptItem("content %d of segment %d must not be a %s at that position", c.Position, c.Segment, c.Kind)
	}
	if c.Parts == 0 {
		if err := c.Check(hawser.MaxStateSize); err != nil {
			return fmt.Errorf("content %d of segment %d: %w", c.Position, c.Segment, err)
		}
	}
	s.content, s.parts, s.bytes, s.crc = c, 0, 0, 0
	s.contents++
	return nil
}

func (s *sectionChecker) addPart(p *Part) error {
	c := s.content
	switch {
	case c == nil || s.versions > 0 || s.parts >= c.Parts || p.Index != s.parts:
		return corruptItem("part %d does not follow its content", p.Index)
	case s.parts+1 < c.Parts && len(p.Data) != record.PartSize:
		return corruptItem("part %d of content %d of segment %d has %d bytes", p.Index, c.Position, c.Segment, len(p.Data))
	}
	s.parts++
	s.bytes += int64(len(p.Data))
	s.crc = record.UpdateChecksum(s.crc, p.Data)
	return nil
}

// endContent checks that the parts of the last content are complete.
func (s *sectionChecker) endContent() error {
	c := s.content
	if c == nil || c.Parts == 0 || s.versions > 0 {
		return nil
	}
	where := fmt.Sprintf("content %d of segment %d", c.Position, c.Segment)
	switch {
	case s.parts != c.Parts:
		return corruptItem("%s has %d of %d parts", where, s.parts, c.Parts)
	case s.crc != c.CRC32C:
		return corruptItem("the parts of %s have checksum %08x, expected %08x", where, s.crc, c.CRC32C)
	case c.Encoding == record.Raw && c.Size != uint64(s.bytes):
		return corruptItem("the parts of %s have %d bytes, expected %d", where, s.bytes, c.Size)
	case c.Size > hawser.MaxStateSize:
		return &hawser.Error{Code: hawser.CodeTooLarge, Op: "archive item", Msg: where + " exceeds the maximum state size"}
	}
	return nil
}

func (s *sectionChecker) endSegment() error {
	if s.segment != nil && s.contents == 0 {
		return corruptItem("segment %d has no content", s.segment.ID)
	}
	return nil
}

func (s *sectionChecker) addVersion(v *Version) error {
	switch {
	case s.agent == nil:
		return corruptItem("version %d belongs to no agent", v.Number)
	case v.Number <= s.agent.Floor || v.Number > s.agent.Live || s.version != nil && v.Number <= s.version.Number:
		return corruptItem("version %d of %s is out of order", v.Number, s.agent.ID)
	case v.Size > hawser.MaxStateSize:
		return hawser.Errorf(hawser.CodeTooLarge, "archive item", "", "version %d has %d bytes, which exceeds the maximum state size", v.Number, v.Size)
	}
	if err := s.endSegment(); err != nil {
		return err
	}
	s.version = v
	s.versions++
	return nil
}

// end returns an error if any of the agent's items are missing.
func (s *sectionChecker) end() error {
	if err := s.endContent(); err != nil {
		return err
	}
	switch {
	case s.agent == nil:
		return corruptItem("an agent is missing")
	case s.versions != s.agent.Versions:
		return corruptItem("%s has %d of %d versions", s.agent.ID, s.versions, s.agent.Versions)
	case s.version != nil && s.version.Number != s.agent.Live:
		return corruptItem("the head of %s is version %d, but its last version is %d", s.agent.ID, s.agent.Live, s.version.Number)
	}
	return s.endSegment()
}

// orderChecker checks that an archive's retention policies, namespace floors and agents are sorted,
// and that its tokens, its access rules and its marker precede them.
type orderChecker struct {
	stage itemType // type of the last Policy, Floor or Agent item
	last  string   // sort key of the last policy, floor or agent
	// isMarked is set after the TxnLogMarker.
	isMarked bool
}

func (o *orderChecker) add(item Item) error {
	var k string
	switch item := item.(type) {
	case *Policy:
		k = item.Namespace + "\x00" + item.Prefix
	case *Floor:
		k = item.Namespace
	case *Agent:
		k = key(item.ID)
	case *Token, *Rule, *Enforcement, *TxnLogMarker:
		if o.stage != 0 || o.isMarked {
			return corruptItem("a %s comes after a %s", item.itemType(), cmp.Or(o.stage, typeTxnLogMarker))
		}
		o.isMarked = item.itemType() == typeTxnLogMarker
		return nil
	default:
		return nil
	}
	t := item.itemType()
	if t < o.stage || t == o.stage && k <= o.last {
		return corruptItem("%s %q is out of order", t, k)
	}
	o.stage, o.last = t, k
	return nil
}

// CheckNames returns an error that matches hawser.ErrCorrupt unless the names in item are valid and
// normalized as the API requires. A cluster refuses to import an item that fails this check.
//
// The check is not part of [ParseItem], because all replicas must get the same result from
// ParseItem. Releases up to 0.9.0 normalize names with the Unicode tables of their Go release.
func CheckNames(item Item) error {
	switch item := item.(type) {
	case *Policy:
		prefix, err := hawser.NewPrefix(item.Prefix)
		if err == nil && prefix != item.Prefix {
			err = fmt.Errorf("prefix %q is not in Unicode normal form C", item.Prefix)
		}
		return badName(errors.Join(hawser.CheckNamespace(item.Namespace), err))
	case *Token:
		return badName(auth.CheckIdentity(item.Identity))
	case *Rule:
		_, err := auth.NewRule(item.Identity, auth.Role(item.Role), item.Namespace, item.Prefix)
		return badName(err)
	case *Floor:
		return badName(hawser.CheckNamespace(item.Namespace))
	case *Agent:
		return badName(checkAgent(item.ID))
	case *Version:
		for _, ref := range append([]hawser.VersionRef{item.Origin}, item.DerivedFrom...) {
			if ref.IsZero() {
				continue
			}
			if err := checkAgent(ref.Agent); err != nil {
				return badName(fmt.Errorf("version %d: %w", item.Number, err))
			}
		}
	case *Inbox:
		if item.ID.Name == "" {
			return badName(hawser.CheckNamespace(item.ID.Namespace))
		}
		return badName(checkAgent(item.ID))
	case *Message:
		return badName(errors.Join(checkAgent(item.Agent), checkOptional(item.From.Agent)))
	case *Session:
		return badName(errors.Join(hawser.CheckNamespace(item.Namespace), checkOptional(hawser.AgentID{Namespace: item.Namespace, Name: item.Agent})))
	case *Journal:
		return badName(checkOptional(item.Owner))
	case *Transaction:
		for i := range item.Participants {
			if err := checkAgent(hawser.AgentID{Namespace: item.ID.Namespace, Name: item.Participants[i].Name}); err != nil {
				return badName(fmt.Errorf("transaction %q: %w", item.ID, err))
			}
		}
	case *TxnLog:
		return badName(hawser.CheckNamespace(item.Namespace))
	case *TxnRollback:
		return badName(checkAgent(item.Agent))
	case *KeptInboxes:
		return badName(checkAgent(item.Agent))
	case *KeptMessage:
		return CheckNames(&item.Message)
	case *Decision:
		return CheckNames(&item.Transaction)
	case *StepCommit:
		return cmp.Or(badName(checkAgent(item.Agent)), CheckNames(&item.Commit))
	case *Cut:
		for _, a := range item.Agents {
			if err := checkAgent(hawser.AgentID{Namespace: item.Name.Namespace, Name: a.Name}); err != nil {
				return badName(fmt.Errorf("cut %q: %w", item.Name, err))
			}
		}
		return badName(hawser.CheckNamespace(item.Name.Namespace))
	}
	return nil
}

// checkOptional is like checkAgent, but allows an empty name.
func checkOptional(id hawser.AgentID) error {
	if id.Name == "" {
		return nil
	}
	return checkAgent(id)
}

func badName(err error) error {
	if err == nil {
		return nil
	}
	return corruptItem("a cluster would reject this item: %v", err)
}

func checkAgent(id hawser.AgentID) error {
	named, err := hawser.NewAgentID(id.Namespace, id.Name)
	if err == nil && named != id {
		err = fmt.Errorf("agent %q is not in Unicode normal form C", id)
	}
	return err
}
