// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// importer applies archive items one at a time, and validates every reference between them. After a
// refusal, the import can only be aborted. The texts of refusals are stored, so never reword them.
type importer struct {
	c   Histories
	rec *importRecord
}

// importItem imports one item, or returns a refusal.
func (m *importer) importItem(item snapshot.Item) (refusal, err error) {
	if wants, ok := m.allowsNext(item); !ok {
		return fmt.Errorf("a %s is missing", wants), nil
	}
	switch item := item.(type) {
	case *snapshot.TxnLogMarker:
		m.rec.hasFences = item.Fences
		m.rec.origin = item.Origin
		return nil, nil
	case *snapshot.Policy:
		return m.policy(item)
	case *snapshot.Floor:
		return m.floor(item)
	case *snapshot.Agent:
		return m.agent(item)
	case *snapshot.Segment:
		return m.segment(item)
	case *snapshot.Content:
		return m.content(item)
	case *snapshot.Part:
		return m.part(item)
	case *snapshot.Version:
		return m.version(item)
	}
	return fmt.Errorf("a %T cannot be restored", item), nil
}

// allowsNext reports whether an archive item of this type may come next in the import. If it may
// not, the result wants names the type that must come next.
func (m *importer) allowsNext(item snapshot.Item) (wants string, ok bool) {
	_, isPart := item.(*snapshot.Part)
	_, isContent := item.(*snapshot.Content)
	_, isVersion := item.(*snapshot.Version)
	switch {
	case m.rec.content.Parts > 0:
		return "part", isPart
	case m.rec.empty:
		return "content", isContent
	case m.rec.remaining > 0 && m.rec.inVersions:
		return "version", isVersion
	}
	return "", true
}

// missing describes the items that must come before the import can end, or returns "" if there are
// none.
func (m *importer) missing() string {
	switch {
	case m.rec.content.Parts > 0:
		return "parts of a content are missing"
	case m.rec.empty:
		return "a segment has no content"
	case m.rec.remaining > 0:
		return fmt.Sprintf("%d versions of agent %q are missing", m.rec.remaining, m.rec.agent)
	case m.rec.loose > 0:
		return fmt.Sprintf("%d segments end with a content that is of no version", m.rec.loose)
	case m.rec.journal != 0:
		return fmt.Sprintf("journal %d is read by nobody", m.rec.journal)
	}
	return ""
}

// advance moves the import to the given stage and key. It rejects a retention policy, namespace
// floor or agent that arrives out of order, or before the previous agent is complete.
func (m *importer) advance(stage importStage, key string) (refusal error) {
	switch {
	case stage < m.rec.stage || stage == m.rec.stage && key <= m.rec.last:
		return fmt.Errorf("%q is out of order", strings.ReplaceAll(key[1:], "\x00", "/"))
	case m.rec.remaining > 0:
		return fmt.Errorf("%d versions of agent %q are missing", m.rec.remaining, m.rec.agent)
	}
	m.rec.stage, m.rec.last = stage, key
	return nil
}

func (m *importer) policy(p *snapshot.Policy) (refusal, err error) {
	key := policyKey(nil, p.Namespace, p.Prefix)
	if refusal := m.advance(importPolicies, string(key)); refusal != nil {
		return refusal, nil
	}
	if m.c.State.Level < rulesLevel(&p.Retention) { // members with an older release reject a policy with newer rules, so reject it here too and keep the replicas identical
		return fmt.Errorf("the policy of %q has rules of a later feature level", p.Prefix), nil
	}
	return m.c.putPolicy(key, nil, table.Encode(nil, &policyRecord{p.Retention}))
}

func (m *importer) floor(f *snapshot.Floor) (refusal, err error) {
	key := table.FloorKey(f.Namespace)
	if refusal := m.advance(importFloors, string(key)); refusal != nil {
		return refusal, nil
	}
	if f.Number > maxCounter || f.Epoch > maxToken {
		return fmt.Errorf("number %d and epoch %d of a floor are absurd", f.Number, f.Epoch), nil
	}
	m.c.Put(key, table.Encode(nil, &table.FloorRecord{Number: f.Number, Epoch: f.Epoch}))
	return nil, nil
}

// Canonical reports whether id is a valid agent name. It is a frozen copy of the rules of
// hawser.NewAgentID. It omits the rules that depend on Unicode tables, because the tables may
// differ between nodes. The node that proposes the items checks the omitted rules.
func Canonical(id hawser.AgentID) bool {
	if id.Namespace == "" || len(id.Namespace) > 64 || len(id.Name) > 512 || !utf8.ValidString(id.Name) {
		return false
	}
	for i, c := range id.Namespace {
		alnum := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		if !alnum && (i == 0 || c != '-' && c != '_' && c != '.') {
			return false
		}
	}
	for _, c := range id.Name {
		if c < 0x20 || 0x7f <= c && c <= 0x9f {
			return false
		}
	}
	for segment := range strings.SplitSeq(id.Name, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return false
		}
	}
	return true
}

// agent creates an imported agent. The importer computes the agent's version count and size later,
// as the versions arrive.
func (m *importer) agent(item *snapshot.Agent) (refusal, err error) {
	if refusal := m.advance(importAgents, string(table.AgentKey(nil, table.PrefixAgent, item.ID))); refusal != nil {
		return refusal, nil
	}
	if !Canonical(item.ID) {
		return fmt.Errorf("no agent can be named %q", item.ID), nil
	}
	if item.Head > maxCounter || item.Epoch > maxToken {
		return fmt.Errorf("number %d and epoch %d of an agent are absurd", item.Head, item.Epoch), nil
	}
	if refusal := m.checkTimes(item.Created, item.Deleted); refusal != nil {
		return refusal, nil
	}
	a, err := m.c.Agent(item.ID)
	if err != nil {
		return nil, err
	}
	floorEpoch := a.Epoch // the agent is new, so it has the epoch of its namespace's floor
	a.AgentRecord = table.AgentRecord{
		Head: item.Head, Live: item.Live, Floor: item.Floor, Cleared: item.Floor, Oldest: item.Floor + 1, MissingUpTo: item.Head,
		Created: item.Created, Deleted: item.Deleted, Epoch: item.Epoch, Fenced: m.isFenced(item, floorEpoch),
	}
	a.Changed = true
	m.rec.all++
	if item.Live != 0 {
		m.rec.agents++
		m.c.State.Agents++
	}
	m.rec.agent, m.rec.remaining, m.rec.seen, m.rec.inVersions, m.rec.segment = item.ID, item.Versions, item.Floor, false, 0
	if item.Live == 0 {
		return nil, nil
	}
	return nil, stream.MarkLost(m.c.Tx, a)
}

// isFenced reports whether an imported agent needs a new claim before it accepts writes. If the archive
// does not record that, an epoch above the floor's proves a claim, and so does a version that was saved
// under one; see [importer.addRecord]. A lower epoch may be inherited from the floor.
func (m *importer) isFenced(item *snapshot.Agent, floorEpoch uint64) bool {
	switch {
	case m.c.State.Level < table.Level8:
		return item.Epoch > 0
	case m.rec.hasFences:
		return item.Fenced
	}
	return item.Fenced || item.Epoch > floorEpoch
}

// checkTimes rejects timestamps that are too far in the future. The machine's clock never goes
// back, so importing such a timestamp would stall the clock until that time.
func (m *importer) checkTimes(stamps ...int64) (refusal error) {
	for _, stamp := range stamps {
		if stamp-maxAhead > m.c.State.Time {
			return fmt.Errorf("its time %s is more than a day ahead of the cluster's, %s", table.Unix(stamp), table.Unix(m.c.State.Time))
		}
		m.rec.newest = max(m.rec.newest, stamp)
	}
	return nil
}

// version adds a version to the current agent.
func (m *importer) version(item *snapshot.Version) (refusal, err error) {
	a, err := m.c.Agent(m.rec.agent)
	switch {
	case err != nil:
		return nil, err
	case m.rec.remaining == 0:
		return fmt.Errorf("version %d is more than the agent has", item.Number), nil
	case item.Number <= m.rec.seen || item.Number > a.Live || (m.rec.remaining == 1) != (item.Number == a.Live):
		return fmt.Errorf("version %d is out of order, or not the last one", item.Number), nil
	case uint64(item.Revision) > m.rec.revision || item.Epoch > a.Epoch:
		return fmt.Errorf("version %d has revision %d and epoch %d, the archive %d, the agent %d",
			item.Number, item.Revision, item.Epoch, m.rec.revision, a.Epoch), nil
	case item.Size > maxCounter>>20 || item.StoredSize > maxCounter>>20:
		return fmt.Errorf("the sizes of version %d are absurd", item.Number), nil
	case !validRefs(item):
		return fmt.Errorf("version %d names a version that cannot be", item.Number), nil
	case len(item.DerivedFrom) > maxDerived || (item.Pinned && !m.allowsPin(a)):
		return fmt.Errorf("version %d is derived from too many others, or one pin too many", item.Number), nil
	}
	if refusal := m.checkTimes(item.CreatedAt.UnixNano()); refusal != nil {
		return refusal, nil
	}
	if refusal, err := m.attach(table.Place{Segment: item.Segment, Position: item.Position}); refusal != nil || err != nil {
		return refusal, err
	}
	rec := recordOf(item)
	err = m.c.importTags(a, rec)
	m.addRecord(a, rec)
	return nil, err
}

// allowsPin reports whether a may get another pinned version. An undelete joins the pins of several
// histories, so an archived agent can have more than maxPins.
func (m *importer) allowsPin(a *table.Agent) bool {
	return m.c.State.Level >= table.Level8 || a.Pins < maxPins
}

func recordOf(item *snapshot.Version) *table.VersionRecord {
	return &table.VersionRecord{
		Number: item.Number, Kind: item.Kind, State: item.State, Nonce: item.Nonce, Expect: item.Expect, SHA: item.SHA256,
		Size: uint64(item.Size), Stored: uint64(item.StoredSize), Parent: item.Parent, Epoch: item.Epoch,
		Created: item.CreatedAt.UnixNano(), Revision: item.Revision, Segment: item.Segment, Position: item.Position, Pinned: item.Pinned,
		Instance: item.Instance, ContentType: item.ContentType, Schema: item.Schema, Labels: item.Labels,
		Origin: item.Origin, Derived: item.DerivedFrom, Tags: table.Tags{List: item.Tags, Order: item.Order, Lost: item.LostTags}, Txn: item.Txn, Resumes: item.Resumes,
	}
}

func (m *importer) addRecord(a *table.Agent, rec *table.VersionRecord) {
	if a.Versions == 0 {
		a.Oldest = rec.Number
	}
	a.Versions++
	a.Stored += rec.Stored
	if rec.Pinned {
		a.Pins++
	}
	if rec.Epoch != 0 && !m.rec.hasFences { // below level 8, the agent's own epoch has already fenced it
		a.Fenced = true
	}
	a.Changed = true
	m.c.PutRecord(a.ID, rec)
	m.c.putDerived(a.ID, rec)
	m.rec.versions++
	m.rec.remaining--
	m.rec.seen, m.rec.inVersions = rec.Number, true
}

// accessibleSegment returns the segment that contains location at, if the agent being imported may
// refer to it. The segment must belong to that agent or be shared. During an import, a segment's
// stamp field identifies the agent that it belongs to.
func (m *importer) accessibleSegment(at table.Place) (s *segment, refusal, err error) {
	s, err = m.c.segment(at.Segment)
	switch {
	case err != nil:
		return nil, nil, err
	case s == nil || s.entry(at.Position) == nil:
		return nil, fmt.Errorf("position %d of segment %d is not there", at.Position, at.Segment), nil
	case !s.shared && s.stamp != m.rec.all:
		return nil, fmt.Errorf("segment %d belongs to another agent", at.Segment), nil
	}
	return s, nil, nil
}

// attach adds a reference to the imported keyframe or delta at the given location.
func (m *importer) attach(at table.Place) (refusal, err error) {
	s, refusal, err := m.accessibleSegment(at)
	if refusal != nil || err != nil {
		return refusal, err
	}
	e := s.entry(at.Position)
	if e.refs == 0 && at.Position == s.tip() {
		m.rec.loose--
	}
	e.refs++
	s.Changed = true
	return nil, nil
}

// validRefs reports whether the versions that item refers to can be stored in the index of derived
// versions.
func validRefs(item *snapshot.Version) bool {
	for _, ref := range append([]hawser.VersionRef{item.Origin}, item.DerivedFrom...) {
		if !ref.IsZero() && (!table.ValidAgent(ref.Agent) || ref.Number == 0) {
			return false
		}
	}
	return true
}

// segment imports a Segment item, which names the segment that the following keyframes and deltas
// belong to. The segment is created only when the first of them arrives.
func (m *importer) segment(item *snapshot.Segment) (refusal, err error) {
	parent := table.Place{Segment: item.Parent, Position: item.ParentPosition}
	s, err := m.c.segment(item.ID)
	switch {
	case err != nil:
		return nil, err
	case m.rec.remaining == 0:
		return fmt.Errorf("segment %d is of no agent", item.ID), nil
	case item.ID > maxCounter:
		return fmt.Errorf("segment %d is absurd", item.ID), nil
	case s != nil && (!s.shared || !item.Shared || s.parent != parent || s.first != item.First):
		return fmt.Errorf("segment %d came before, and is not shared or another one", item.ID), nil
	case item.ID == m.rec.segment:
		return fmt.Errorf("segment %d comes twice", item.ID), nil
	}
	if s == nil && item.Parent != 0 {
		if _, refusal, err := m.accessibleSegment(parent); refusal != nil || err != nil {
			return refusal, err
		}
	}
	m.rec.segment, m.rec.parent, m.rec.first, m.rec.shared, m.rec.empty = item.ID, parent, item.First, item.Shared, true
	return nil, nil
}

// content imports the next keyframe or delta of a segment. If the data is split into parts, the
// item holds only the header, and the parts follow.
func (m *importer) content(item *snapshot.Content) (refusal, err error) {
	s, err := m.c.segment(item.Segment)
	if err != nil {
		return nil, err
	}
	next := m.rec.first
	if s != nil {
		next = s.tip() + 1
	}
	isKeyframe := item.Position == m.rec.first && m.rec.parent.Segment == 0
	switch {
	case item.Segment != m.rec.segment || m.rec.inVersions || item.Position != next:
		return fmt.Errorf("content %d of segment %d is out of order", item.Position, item.Segment), nil
	case (item.Kind == record.Keyframe) != isKeyframe:
		return fmt.Errorf("content %d of segment %d cannot be a %s", item.Position, item.Segment, item.Kind), nil
	case item.Kind == record.Delta && item.Size > maxDelta || item.Parts > maxParts || item.Size > maxCounter>>20:
		return fmt.Errorf("content %d of segment %d is absurdly long", item.Position, item.Segment), nil
	case s != nil && s.chain(s.tip()).Deltas >= record.MaxChain-1:
		return fmt.Errorf("content %d of segment %d makes its chain too long", item.Position, item.Segment), nil
	case item.Parts > 0:
		m.rec.content, m.rec.partsReceived, m.rec.sum, m.rec.empty = item.Content, 0, 0, false
		return nil, nil
	case record.Checksum(item.Data) != item.CRC32C:
		return fmt.Errorf("content %d of segment %d does not match its checksum", item.Position, item.Segment), nil
	}
	m.rec.empty = false
	return m.addContent(s, Stored{Content: item.Content, Bytes: uint64(len(item.Data))})
}

// part imports the next part of a keyframe or delta. The last part completes it.
func (m *importer) part(item *snapshot.Part) (refusal, err error) {
	last := m.rec.partsReceived+1 == m.rec.content.Parts
	switch {
	case m.rec.content.Parts == 0 || item.Index != m.rec.partsReceived:
		return fmt.Errorf("part %d is of no content, or out of order", item.Index), nil
	case !last && len(item.Data) != partSize:
		return fmt.Errorf("part %d has %d bytes and is not the last one", item.Index, len(item.Data)), nil
	}
	s, err := m.c.segment(m.rec.segment)
	if err != nil {
		return nil, err
	}
	position := m.rec.first
	if s != nil {
		position = s.tip() + 1
	}
	m.rec.content.Upload = m.uploadOf(table.Place{Segment: m.rec.segment, Position: position})
	u, err := m.c.upload(m.rec.content.Upload)
	if err != nil {
		return nil, err
	}
	m.c.putPart(u, &Part{Upload: u.id, Index: item.Index, CRC32C: record.Checksum(item.Data), Data: item.Data})
	m.rec.sum = crc32.Update(m.rec.sum, castagnoli, item.Data)
	m.rec.partsReceived++
	if !last {
		return nil, nil
	}
	content := m.rec.content
	m.rec.content, m.rec.partsReceived = record.Content{}, 0
	if m.rec.sum != content.CRC32C {
		return fmt.Errorf("the parts of content %d of segment %d do not match their checksum", position, m.rec.segment), nil
	}
	whole, refusal, err := m.c.Staged(content)
	if refusal != nil || err != nil {
		return refusal, err
	}
	return m.addContent(s, whole)
}

// uploadOf returns the upload ID for the parts of an imported keyframe or delta. It is derived from
// the archive's hash, so no other upload can have it.
func (m *importer) uploadOf(at table.Place) [16]byte {
	sum := sha256.Sum256(contentKey(append([]byte("import"), m.rec.archive[:]...), at.Segment, at.Position))
	return [16]byte(sum[:])
}

// addContent appends a keyframe or delta to segment s with a reference count of zero. It creates
// the segment if s is nil.
func (m *importer) addContent(s *segment, content Stored) (refusal, err error) {
	entry := content.entry()
	entry.refs = 0
	if s == nil {
		if s, refusal, err = m.makeSegment(); refusal != nil || err != nil {
			return refusal, err
		}
	} else if s.entry(s.tip()).refs == 0 {
		m.rec.loose--
	}
	m.rec.loose++
	s.entries = append(s.entries, entry)
	s.Changed = true
	m.c.putContent(table.Place{Segment: s.number, Position: s.tip()}, content)
	return nil, nil
}

// makeSegment creates the segment described by the last Segment item.
func (m *importer) makeSegment() (s *segment, refusal, err error) {
	if s, err = segments.Get(m.c.Tx, m.rec.segment); err != nil {
		return nil, nil, err
	}
	s.Changed = true
	s.parent, s.first, s.shared, s.stamp = m.rec.parent, m.rec.first, m.rec.shared, m.rec.all
	if s.parent.Segment != 0 {
		parent, refusal, err := m.accessibleSegment(s.parent)
		if refusal != nil || err != nil {
			return nil, refusal, err
		}
		if s.base = parent.chain(s.parent.Position); s.base.Deltas >= record.MaxChain-1 {
			return nil, fmt.Errorf("segment %d starts from a chain that is full", s.number), nil
		}
		if refusal, err := m.attach(s.parent); refusal != nil || err != nil {
			return nil, refusal, err
		}
	}
	m.c.State.Segments = max(m.c.State.Segments, s.number)
	return s, nil, nil
}
