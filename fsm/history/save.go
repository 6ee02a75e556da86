// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Limits of a save. They are frozen at [table.Level1].
const (
	// maxDelta is the maximum size of a delta in bytes. A longer delta has no advantage over a
	// keyframe.
	maxDelta = 8 << 20
	// maxDerived limits the versions that one version can be derived from.
	maxDerived = 256
)

// Save appends a version to an agent's chain.
type Save struct {
	Agent   hawser.AgentID
	Request Request
	// Expect is the required number of the head version, or 0 to require that there is none. If
	// nil, the save is unconditional.
	Expect *uint64
	// IfMissing names agents in the same namespace that must have no version. It needs [table.Level8].
	IfMissing []string
	// Fence is the token of the writer's claim, or 0. Alternatively, Force ends any existing claim.
	Fence uint64
	Force bool
	// IfUnowned, used instead of Fence and Force, requires that the agent has no owner. The save is
	// then allowed even if the agent was claimed before.
	IfUnowned bool
	// EndLease, unless it is zero, is a lease that ends when the version is created. The lease must
	// hold the claim that Fence names, and nothing else. Result.More is set as for [claim.EndLease].
	EndLease hawser.LeaseID
	// Instance is the process that saves.
	Instance            string
	Labels              map[string]string
	ContentType, Schema string
	// SHA256 and Size describe the whole state. With a keyframe, a Size of 0 means the size that
	// the keyframe declares.
	SHA256 hawser.Hash
	Size   uint64
	// Base is the version that a delta starts from; nil with a keyframe.
	Base *Base
	// Appends is set for a delta that appends to its base. The base may then be any version of the
	// agent, and only the length of the chain is limited, not its size. It needs [table.Level4].
	Appends bool
	// Content is a keyframe if Base is nil, and otherwise a delta. The proposing node has verified
	// a keyframe and dry-run a delta. If Content has Parts, they must all be staged, and the save
	// adopts them.
	Content record.Content
	// DerivedFrom are the versions that the state was computed from. They need
	// not exist.
	DerivedFrom []hawser.VersionRef
	// Consume lists, in ascending order, the messages that the save removes from the agent's inbox.
	// All must exist. Emit lists the messages that the save sends.
	Consume []uint64
	Emit    []inbox.Emission
	// Effects lists outcomes of effects, which are recorded only if the version is created.
	Effects []effect.EffectEnd
	// Tags, if not nil, replaces the agent's tags. It needs [table.Level5].
	Tags *table.Tags
	// RestoresTags is set if Tags are those of an earlier version. The agent then loses its other tags as
	// in a [Rollback]. It needs [table.Level11].
	RestoresTags bool
	// Restored is set if the state comes from an archive. It needs [table.Level7].
	Restored *RestoredFrom
	// Commits holds the encoded snapshot.StepCommit items that belong to the restored version. It needs
	// Restored and [table.Level11].
	Commits [][]byte
	// Shrinks lets the save use the reserves of a full disk or namespace. The state must be smaller than
	// the head's. It needs [table.Level7].
	Shrinks bool
	// Keep is set unless the save ends the agent's step. It matters only with a fence, is ignored in a
	// vote and in [SaveAll], and needs [table.Level11].
	Keep *KeepCommits
}

// Base names the version that a delta starts from.
type Base struct {
	Number uint64
	SHA256 hawser.Hash
}

// Fields implements [table.Record].
func (s *Save) Fields(f *table.Fields) {
	f.Grow(len(s.Content.Data) + 512) // 512 bytes are usually enough for the other fields
	f.Agent(&s.Agent)
	s.Request.Fields(f)
	tagsRecipients := s.conditionFields(f)
	f.Uint(&s.Fence)
	creates, endsLease, hasTags := s.creates(), !s.EndLease.IsZero(), s.Tags != nil
	isRestored := s.Restored != nil
	if table.Flags(f, &s.Force, &creates, &s.IfUnowned, &endsLease, &s.Appends, &hasTags, &isRestored, &s.Shrinks); endsLease {
		f.Raw(s.EndLease[:])
		f.Check(!s.EndLease.IsZero())
	}
	if hasTags {
		if f.Decoding() {
			s.Tags = new(table.Tags)
		}
		s.Tags.Fields(f)
		if s.RestoresTags {
			table.TagList(f, &s.Tags.Lost)
		}
	}
	if isRestored {
		if f.Decoding() {
			s.Restored = new(RestoredFrom)
		}
		s.Restored.Fields(f)
	}
	f.String(&s.Instance)
	f.Labels(&s.Labels)
	f.String(&s.ContentType, &s.Schema)
	f.Raw(s.SHA256[:])
	f.Uint(&s.Size)
	if table.Some(f, &s.Base) {
		f.Uint(&s.Base.Number)
		f.Raw(s.Base.SHA256[:])
	}
	f.Refs(&s.DerivedFrom)
	moved{s}.Fields(f)
	for i := range table.Items(f, 4, &s.Effects) {
		s.Effects[i].Fields(f)
	}
	if creates {
		for i := range s.Emit {
			f.Bool(&s.Emit[i].Create)
		}
		f.Check(s.creates())
	}
	if tagsRecipients {
		for i := range s.Emit {
			table.TagList(f, &s.Emit[i].Tags)
		}
		f.Check(s.TagsRecipients())
	}
	f.Content(&s.Content)
}

// creates reports whether s sends a message that creates its recipient if the recipient is missing.
func (s *Save) creates() bool {
	return slices.ContainsFunc(s.Emit, func(e inbox.Emission) bool { return e.Create })
}

// Traits implements fsm.Treated.
func (s *Save) Traits() table.Traits {
	t := table.Traits{
		Bytes: len(s.Content.Data) + step.ArchivedSize(s.Commits), Grows: !s.Shrinks, Shrinks: s.Shrinks,
		Write: "save", Instance: s.Instance, New: table.NewName{Op: "save", ID: s.Agent},
	}
	for _, e := range s.Emit {
		if t.Bytes += len(e.Payload); e.Create {
			t.Parts = append(t.Parts, table.Traits{New: table.NewName{Op: "emit", ID: e.Agent}})
		}
	}
	if s.Force {
		t.Forces = &s.Agent
	}
	if !s.EndLease.IsZero() {
		t.Lease = &s.EndLease
	}
	return t
}

// Note implements [audit.Noted].
func (s *Save) Note() *audit.Note {
	switch {
	case s.Restored != nil && s.Force:
		return &audit.Note{Action: "save by force", Subject: s.Agent, Detail: "restored from an archive"}
	case s.Restored != nil:
		return &audit.Note{Action: "restore agent", Subject: s.Agent, Detail: "from an archive"}
	case s.Force:
		return &audit.Note{Action: "save by force", Subject: s.Agent}
	}
	return nil
}

// Apply appends a version. It checks, in this order: fields, generation, retry, request expiry,
// fence, lock, condition, lease, messages, effects, parts, base and chain.
func (s *Save) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := s.Check(); err != nil {
		return c.Refuse(err)
	}
	a, res, done, err := s.begin(c)
	if done {
		return res, err
	}
	if refusal := s.Restored.check(a); refusal != nil {
		return c.Refuse(refusal)
	}
	var emit []inbox.Emission
	refusal, err := s.checkLease(c, a)
	if err == nil && refusal == nil {
		emit, refusal, err = c.Inboxes.CheckMove(s.Agent, s.Consume, s.Emit)
	}
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	effects, refusal, err := c.Journals.Ending(a, s.Effects)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	content, refusal, err := c.Staged(s.Content)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	res, err = s.store(c, a, content, emit)
	if err != nil || res.Err != nil {
		return res, err
	}
	err = s.forgetCommits(c, a)
	if err == nil && s.Restored != nil {
		err = s.Restored.record(c, a, s.Commits)
	}
	if err == nil && effects != nil {
		err = effects.Saved(s.Effects, res.Number)
	}
	if err == nil && !s.EndLease.IsZero() {
		var ended table.Result
		ended, err = (&claim.EndLease{Lease: s.EndLease}).Apply(tx)
		res.More = ended.More
	}
	return res, err
}

// begin runs the checks that all writes to an agent share, by calling Histories.begin. It treats a
// request as a retry of the same save only if the state's hash, the messages and the effect
// outcomes all match.
func (s *Save) begin(c Histories) (a *table.Agent, res table.Result, done bool, err error) {
	ended, err := c.Journals.Ended(s.Agent, s.Effects)
	if err != nil {
		return nil, table.Result{}, true, err
	}
	same := func(rec *table.VersionRecord) bool {
		return rec.SHA == s.SHA256 && bytes.Equal(rec.Moved, s.Moved()) && ended
	}
	a, res, done, err = c.begin(s.Agent, hawser.RequestSave, s.Request, claim.Authority{Fence: s.Fence, Force: s.Force, IfUnowned: s.IfUnowned}, s.Expect, same)
	if !done {
		res, done, err = s.checkMissing(c)
	}
	return a, res, done, err
}

// store creates the version of a save that passed its checks, unless the delta or the quota does
// not allow it. emit is the result of [inbox.Inboxes.CheckMove].
func (s *Save) store(c Histories, a *table.Agent, content Stored, emit []inbox.Emission) (table.Result, error) {
	var missing []recipient
	if wanted := s.recipientsToCreate(); len(wanted) > 0 {
		var refusal, err error
		if missing, refusal, err = c.checkRecipients("save", wanted, quota.Growth{Agent: a, Bytes: content.Bytes}); err != nil || refusal != nil {
			return c.RefuseOr(refusal, err)
		}
	}
	rec, refusal, err := s.StoreContent(c, a, content)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if err := c.deriveFromSenders(s, rec); err != nil {
		return table.Result{}, err
	}
	res, err := c.addVersion(a, rec, s.Force, s.Tags == nil)
	if err == nil {
		err = c.createEmpty(missing, s.Instance)
	}
	if err == nil {
		err = c.Inboxes.Move(s.Agent, s.Consume, emit, rec)
	}
	return res, err
}

// Check rejects malformed saves, which no correct node proposes. It must not depend on limits that
// a later version could change.
func (s *Save) Check() error {
	if !table.ValidAgent(s.Agent) {
		return table.Invalid("save", "invalid agent name")
	}
	if err := inbox.CheckMoves(s.Agent, s.Consume, s.Emit); err != nil {
		return err
	}
	for _, ref := range s.DerivedFrom {
		if !table.ValidAgent(ref.Agent) || ref.Number == 0 {
			return table.Invalid("save", "invalid version in derived-from")
		}
	}
	if err := effect.CheckEnds("save", s.Effects); err != nil {
		return err
	}
	if err := step.CheckArchived(s.Agent, s.Commits); err != nil {
		return err
	}
	switch {
	case len(s.Commits) > 0 && s.Restored == nil:
		return table.Invalid("save", "only a restore can add step commits")
	case !s.hasValidMissing():
		return table.Invalid("save", "invalid list of agents that must be missing")
	case s.Keep != nil && len(s.Keep.Except) > step.MaxScopes:
		return table.Invalid("save", "too many scopes to forget")
	case !s.hasValidTags():
		return table.Invalid("save", "invalid tags")
	case !s.hasValidRecipientTags():
		return table.Invalid("save", "invalid tags of a recipient")
	case s.IfUnowned && (s.Fence != 0 || s.Force):
		return table.Invalid("save", "a save that requires an unowned agent cannot have a fence or be forced")
	case !s.EndLease.IsZero() && (s.Fence == 0 || s.Force):
		return table.Invalid("save", "a save that ends a lease needs a fence and cannot be forced")
	case s.Content.Encoding != record.Raw && s.Content.Encoding != record.Zstd:
		return table.Invalid("save", "the content's encoding is unknown")
	case len(s.DerivedFrom) > maxDerived:
		return table.Invalid("save", fmt.Sprintf("derived from %d versions, the limit is %d", len(s.DerivedFrom), maxDerived))
	case s.Base == nil && s.Content.Kind != record.Keyframe:
		return table.Invalid("save", "the content is not a keyframe and has no base")
	case s.Base == nil && s.Size != 0 && s.Size != s.Content.Size:
		return table.Invalid("save", "the keyframe's size differs from the state's size")
	case s.Base == nil:
		return nil
	case s.Content.Kind != record.Delta || s.Content.Encoding != record.Raw:
		return table.Invalid("save", "the content has a base but is not an uncompressed delta")
	case s.Content.Size > maxDelta || len(s.Content.Data) > maxDelta:
		return table.Invalid("save", fmt.Sprintf("the delta has %d bytes, the limit is %d", s.Content.Size, maxDelta))
	}
	return nil
}

// storeDelta stores the delta of a save. It appends the delta to the segment of its base version if
// that version is the last in the segment, and otherwise starts a new segment.
func (c Histories) storeDelta(a *table.Agent, save *Save, content Stored) (at table.Place, refusal, err error) {
	base, s, refusal, err := c.checkDelta(a, save, content)
	if err != nil || refusal != nil {
		return table.Place{}, refusal, err
	}
	if base.Position == s.tip() {
		return c.extend(s, content), nil, nil
	}
	s.refer(base.Position)
	return c.newSegment(base.Place(), s.chain(base.Position), content), nil, nil
}

// checkDelta checks that the delta of a save can be stored on top of its base version. It returns
// the base version and the segment that holds it, and changes nothing.
func (c Histories) checkDelta(a *table.Agent, save *Save, content Stored) (base *table.VersionRecord, s *segment, refusal, err error) {
	if base, refusal, err = c.baseOf(a, save); err != nil || refusal != nil {
		return nil, nil, refusal, err
	}
	if s, err = c.placeOf(base); err != nil {
		return nil, nil, nil, err
	}
	chain := s.chain(base.Position)
	isFull := chain.NeedsKeyframe(int64(content.Bytes))
	if save.Appends { // appended bytes remain part of the state, so a keyframe would be about as large as the chain
		isFull = chain.Deltas >= record.MaxChain-1
	}
	if isFull || base.Position == math.MaxUint32 {
		return nil, nil, keyframeNeeded(a.ID, fmt.Sprintf("the delta chain is full (new delta: %d bytes, keyframe: %d bytes, %d earlier deltas: %d bytes)",
			content.Bytes, chain.Keyframe, chain.Deltas, chain.DeltaBytes)), nil
	}
	return base, s, nil, nil
}

// baseOf returns the version that the delta of a save starts from. It must be the head, unless the
// save appends.
func (c Histories) baseOf(a *table.Agent, save *Save) (base *table.VersionRecord, refusal, err error) {
	number := save.Base.Number
	switch {
	case a.Live == 0:
		return nil, keyframeNeeded(a.ID, "the agent has no version"), nil
	case number != a.Live && (!save.Appends || number > a.Live || number <= a.Floor):
		return nil, keyframeNeeded(a.ID, fmt.Sprintf("the newest version is %d, but the delta's base is version %d", a.Live, number)), nil
	}
	base, err = c.Record(a.ID, number)
	switch {
	case err != nil:
		return nil, nil, err
	case base == nil && number == a.Live:
		return nil, nil, table.DamagedKey("record", a.ID, number)
	case base == nil:
		return nil, keyframeNeeded(a.ID, fmt.Sprintf("version %d was removed", number)), nil
	case base.SHA != save.Base.SHA256:
		return nil, keyframeNeeded(a.ID, fmt.Sprintf("version %d does not match the delta's base", number)), nil
	case base.State != hawser.VersionLive:
		return nil, keyframeNeeded(a.ID, fmt.Sprintf("version %d is %s", number, base.State)), nil
	}
	return base, nil, nil
}

func keyframeNeeded(id hawser.AgentID, msg string) error {
	return &hawser.Error{Code: hawser.CodeKeyframeNeeded, Op: "save", Key: id.String(), Msg: msg + "; save the whole state"}
}

// StoreContent stores the keyframe or delta of save s, which must have been checked, and returns
// the record of the new version. The new version holds the only reference to that data.
// StoreContent rejects a delta that cannot be stored on top of its base.
func (s *Save) StoreContent(c Histories, a *table.Agent, content Stored) (rec *table.VersionRecord, refusal, err error) {
	if refusal, err := s.checkSpace(c, a, content); err != nil || refusal != nil {
		return nil, refusal, err
	}
	var at table.Place
	if s.Base == nil {
		at = c.newSegment(table.Place{}, record.Chain{}, content)
	} else if at, refusal, err = c.storeDelta(a, s, content); err != nil || refusal != nil {
		return nil, refusal, err
	}
	rec = s.record(at, content.Bytes)
	rec.Tags, err = s.tagsAfter(c, a)
	return rec, nil, err
}

// checkSpace rejects a save that exceeds a quota, or that may not use the reserves.
func (s *Save) checkSpace(c Histories, a *table.Agent, content Stored) (refusal, err error) {
	if s.Shrinks {
		head, err := c.Record(a.ID, a.Live)
		if err != nil {
			return nil, err
		}
		if head == nil || s.stateSize() >= head.Size || len(s.Emit) > 0 {
			return hawser.Errorf(hawser.CodeStorageFull, "save", a.ID.String(), "the storage is full, and the save does not only remove data; delete agents or add space"), nil
		}
	}
	return quota.Check(c.Tx, "save", quota.Growth{Agent: a, Bytes: content.Bytes, UsesReserve: s.Shrinks})
}

// stateSize returns the size of the whole state.
func (s *Save) stateSize() uint64 {
	if s.Base == nil {
		return s.Content.Size
	}
	return s.Size
}

// record returns the record of the version that s creates. The argument at locates the version's
// stored content.
func (s *Save) record(at table.Place, bytes uint64) *table.VersionRecord {
	return &table.VersionRecord{
		Kind: hawser.RequestSave, Nonce: s.Request.Nonce, Expect: s.Expect,
		SHA: s.SHA256, Size: s.stateSize(), Stored: bytes, Segment: at.Segment, Position: at.Position,
		Instance: s.Instance, ContentType: s.ContentType, Schema: s.Schema, Labels: s.Labels, Derived: s.DerivedFrom,
		Moved: s.Moved(),
	}
}

// AddVersion makes rec the head of agent a, and fills in the fields that depend on its position in
// the chain. rec must already hold a reference to its content. If forced is true, AddVersion ends
// any existing claim.
func (c Histories) AddVersion(a *table.Agent, rec *table.VersionRecord, forced bool) (table.Result, error) {
	return c.addVersion(a, rec, forced, false)
}

// addVersion implements [Histories.AddVersion]. If keepsTags is true, rec has the agent's current
// tags, so the index needs no update.
func (c Histories) addVersion(a *table.Agent, rec *table.VersionRecord, forced, keepsTags bool) (table.Result, error) {
	if forced {
		if err := c.Revoke(a, rec.Kind.String()+` by force, by "`+rec.Instance+`"`); err != nil {
			return table.Result{}, err
		}
	}
	rec.Number, rec.State = a.Head+1, hawser.VersionLive
	if a.Live == 0 {
		isTagged, err := c.addFirstTags(a, rec)
		if err != nil {
			return table.Result{}, err
		}
		keepsTags = keepsTags && !isTagged
		a.Created, a.Oldest = c.State.Time, rec.Number
		c.State.Agents++
	}
	if !keepsTags {
		if err := tag.Set(c.Tx, a, rec.Tags); err != nil {
			return table.Result{}, err
		}
	}
	c.Revise()
	rec.Parent, rec.Epoch = a.Live, a.WriteEpoch
	rec.Created, rec.Revision = c.State.Time, hawser.Revision(c.State.Revision)
	a.Live = rec.Number
	if !keepsLastError(rec) {
		a.ClearLastError()
	}
	a.Versions++
	a.Stored += rec.Stored
	c.putDerived(a.ID, rec)
	if err := c.assignNumber(a, rec); err != nil {
		return table.Result{}, err
	}
	if err := c.Account(a); err != nil { // update the namespace's usage now, for the next command's quota check
		return table.Result{}, err
	}
	if rec.Kind == hawser.RequestSave && rec.Labels[table.LabelArchive] != "" {
		if err := stream.MarkLost(c.Tx, a); err != nil {
			return table.Result{}, err
		}
	}
	e := hawser.Event{Kind: hawser.EventVersionSaved, Name: a.ID, Number: rec.Number, Size: int64(rec.Size), Instance: rec.Instance, Txn: rec.Txn}
	if rec.Epoch != 0 {
		e.Token = c.Token(rec.Epoch)
	}
	c.Emit(e)
	res := c.Result()
	res.Version, res.Number, res.Place = rec.Version(a.ID), rec.Number, rec.Place()
	var err error
	res.Chain, err = c.ChainOf(rec)
	return res, err
}

// ChainOf summarizes the delta chain of an existing version.
func (c Histories) ChainOf(rec *table.VersionRecord) (record.Chain, error) {
	s, err := c.placeOf(rec)
	if err != nil {
		return record.Chain{}, err
	}
	return s.chain(rec.Position), nil
}

// assignNumber assigns the agent's next version number to rec. That moves one older record out of
// the deduplication window. If the older record's version was removed, assignNumber drops the
// record.
func (c Histories) assignNumber(a *table.Agent, rec *table.VersionRecord) error {
	a.Head, a.Changed = rec.Number, true
	c.Touch(table.Touched{ID: a.ID})
	a.Nonces.Add(rec.Number, rec.Nonce)
	c.PutRecord(a.ID, rec)
	if a.Head <= dedupWindow || a.Head-dedupWindow > max(a.Floor, a.Stubs) {
		return nil
	}
	old, err := c.Record(a.ID, a.Head-dedupWindow)
	if err != nil || old == nil || old.State != hawser.VersionGone && old.Number > a.Floor {
		return err
	}
	if old.State != hawser.VersionGone && c.State.Level >= table.Level3 {
		if floor, err := c.Reclaimable(a); err != nil || old.Number > floor { // keep the record if the old version can still be undeleted
			return err
		}
	}
	return c.dropVersion(a, old)
}

// dropVersion removes a version, or the record of a delete. It releases the version's reference to
// its keyframe or delta. While the version number is inside the deduplication window, it keeps a
// stub record so that retries are still recognized.
func (c Histories) dropVersion(a *table.Agent, rec *table.VersionRecord) error {
	if rec.State != hawser.VersionGone {
		c.dropDerived(a.ID, rec)
		if err := c.Release(rec); err != nil {
			return err
		}
	}
	switch {
	case rec.Number+dedupWindow <= a.Head:
		c.DropRecord(a.ID, rec.Number)
	case rec.State != hawser.VersionGone:
		c.PutRecord(a.ID, rec.Stub())
	}
	return nil
}

// moved wraps a save in order to encode only its Consume and Emit fields.
type moved struct{ *Save }

// Fields implements [table.Record].
func (s moved) Fields(f *table.Fields) {
	for i := range table.Items(f, 1, &s.Consume) {
		f.Uint(&s.Consume[i])
	}
	for i := range table.Items(f, 4, &s.Emit) {
		s.Emit[i].Fields(f)
	}
}

// Moved returns a 16-byte hash of the messages that s consumes and sends, or nil if there are none.
func (s *Save) Moved() []byte {
	if len(s.Consume) == 0 && len(s.Emit) == 0 {
		return nil
	}
	sum := sha256.Sum256(table.Encode(nil, moved{s}))
	return sum[:16]
}
