// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Rules of what a save may carry. They are frozen at [table.Level1].
const (
	// maxDelta is the longest delta in bytes; beyond it a keyframe is not worse.
	maxDelta = 8 << 20
	// maxDerived is the most versions that one can be derived from.
	maxDerived = 256
)

// Save appends a version to an agent's chain.
type Save struct {
	Agent   hawser.AgentID
	Request Request
	// Expect is the number that the newest live version must have, 0 for
	// none; nil for no condition.
	Expect *uint64
	// Fence is the token of the claim under which it is saved, 0 for none. Force,
	// instead, ends whatever claim there is.
	Fence uint64
	Force bool
	// Instance is the process that saves.
	Instance            string
	Labels              map[string]string
	ContentType, Schema string
	// SHA256 and Size are of the whole state; 0 with a keyframe is the size
	// that the keyframe declares.
	SHA256 hawser.Hash
	Size   uint64
	// Base is the version that a delta starts from; nil with a keyframe.
	Base *Base
	// Content is a keyframe or a delta, as Base says. The node that proposes
	// it has verified a keyframe and dry-run a delta. One with Parts needs
	// them all to be staged, and takes them over.
	Content record.Content
	// DerivedFrom are the versions that the state was computed from. They need
	// not exist.
	DerivedFrom []hawser.VersionRef
	// Consume are the numbers of messages of the agent's inbox that go with it, in
	// ascending order: all must be there. Emit are messages that are sent with it.
	Consume []uint64
	Emit    []inbox.Emission
	// Effects are ends of effects, which are recorded if the version is made.
	Effects []effect.EffectEnd
}

// Base names the version that a delta starts from.
type Base struct {
	Number uint64
	SHA256 hawser.Hash
}

// Fields implements [table.Record].
func (s *Save) Fields(f *table.Fields) {
	f.Grow(len(s.Content.Data) + 512) // mostly enough for the rest
	f.Agent(&s.Agent)
	s.Request.Fields(f)
	f.Optional(&s.Expect)
	f.Uint(&s.Fence)
	f.Bool(&s.Force)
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
	f.Content(&s.Content)
}

// Traits implements fsm.Treated.
func (s *Save) Traits() table.Traits {
	t := table.Traits{Bytes: len(s.Content.Data), Grows: true, Write: "save", Instance: s.Instance, New: table.NewName{Op: "save", ID: s.Agent}}
	for _, e := range s.Emit {
		t.Bytes += len(e.Payload)
	}
	if s.Force {
		t.Forces = &s.Agent
	}
	return t
}

// Note implements [audit.Noted].
func (s *Save) Note() *audit.Note {
	if !s.Force {
		return nil
	}
	return &audit.Note{Action: "save by force", Subject: s.Agent}
}

// Apply appends a version. It checks, in this order: form, generation, repeat, expiry, fence, lock,
// condition, messages, effects, parts, base and chain.
func (s *Save) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := s.Check(); err != nil {
		return c.Refuse(err)
	}
	a, res, done, err := s.begin(c)
	if done {
		return res, err
	}
	refusal, err := c.Inboxes.CheckMove(s.Agent, s.Consume, s.Emit)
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
	res, err = s.store(c, a, content)
	if err == nil && res.Err == nil && effects != nil {
		err = effects.Saved(s.Effects, res.Number)
	}
	return res, err
}

// begin is changes.begin of a save.
func (s *Save) begin(c Histories) (a *table.Agent, res table.Result, done bool, err error) {
	ended, err := c.Journals.Ended(s.Agent, s.Effects)
	if err != nil {
		return nil, table.Result{}, true, err
	}
	same := func(rec *table.VersionRecord) bool {
		return rec.SHA == s.SHA256 && bytes.Equal(rec.Moved, s.Moved()) && ended
	}
	return c.begin(s.Agent, hawser.RequestSave, s.Request, claim.Authority{Fence: s.Fence, Force: s.Force}, s.Expect, same)
}

// store makes the version of a save that may be made, unless its delta does not
// fit.
func (s *Save) store(c Histories, a *table.Agent, content Stored) (table.Result, error) {
	rec, refusal, err := s.Keep(c, a, content)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if err := c.deriveFromSenders(s, rec); err != nil {
		return table.Result{}, err
	}
	res, err := c.AddVersion(a, rec, s.Force)
	if err == nil {
		err = c.Inboxes.Move(s.Agent, s.Consume, s.Emit, rec)
	}
	return res, err
}

// Check refuses what no node proposes. It may not depend on limits that a
// later version could change.
func (s *Save) Check() error {
	if !table.ValidAgent(s.Agent) {
		return table.Invalid("save", "the agent's name is not valid")
	}
	if err := inbox.CheckMoves(s.Agent, s.Consume, s.Emit); err != nil {
		return err
	}
	for _, ref := range s.DerivedFrom {
		if !table.ValidAgent(ref.Agent) || ref.Number == 0 {
			return table.Invalid("save", "what it is derived from is not a version")
		}
	}
	if err := effect.CheckEnds("save", s.Effects); err != nil {
		return err
	}
	switch {
	case s.Content.Encoding != record.Raw && s.Content.Encoding != record.Zstd:
		return table.Invalid("save", "the content's encoding is unknown")
	case len(s.DerivedFrom) > maxDerived:
		return table.Invalid("save", fmt.Sprintf("it is derived from %d versions, %d are possible", len(s.DerivedFrom), maxDerived))
	case s.Base == nil && s.Content.Kind != record.Keyframe:
		return table.Invalid("save", "the content is not a keyframe and has no base")
	case s.Base == nil && s.Size != 0 && s.Size != s.Content.Size:
		return table.Invalid("save", "the keyframe is of another size than the state")
	case s.Base == nil:
		return nil
	case s.Content.Kind != record.Delta || s.Content.Encoding != record.Raw:
		return table.Invalid("save", "the content has a base and is not a plain delta")
	case s.Content.Size > maxDelta || len(s.Content.Data) > maxDelta:
		return table.Invalid("save", fmt.Sprintf("a delta of %d bytes, %d are possible", s.Content.Size, maxDelta))
	}
	return nil
}

// storeDelta stores the difference to the head: after the head's content, or
// in a segment of its own when something is there already.
func (c Histories) storeDelta(a *table.Agent, base *Base, content Stored) (at table.Place, refusal, err error) {
	head, s, refusal, err := c.fits(a, base, content)
	if err != nil || refusal != nil {
		return table.Place{}, refusal, err
	}
	if head.Position == s.tip() {
		return c.extend(s, content), nil, nil
	}
	s.refer(head.Position)
	return c.newSegment(head.Place(), s.chain(head.Position), content), nil, nil
}

// fits returns the head that a difference follows and its segment, or why it
// cannot. It changes nothing.
func (c Histories) fits(a *table.Agent, base *Base, content Stored) (head *table.VersionRecord, s *segment, refusal, err error) {
	if a.Live == 0 {
		return nil, nil, keyframeNeeded(a.ID, "the agent has no version"), nil
	}
	if a.Live != base.Number {
		return nil, nil, keyframeNeeded(a.ID, fmt.Sprintf("the head is version %d, the delta's base version %d", a.Live, base.Number)), nil
	}
	head, err = c.Record(a.ID, a.Live)
	switch {
	case err != nil:
		return nil, nil, nil, err
	case head == nil:
		return nil, nil, nil, table.DamagedKey("record", a.ID, a.Live)
	case head.SHA != base.SHA256:
		return nil, nil, keyframeNeeded(a.ID, fmt.Sprintf("version %d is not what the delta starts from", a.Live)), nil
	case head.State != hawser.VersionLive:
		return nil, nil, keyframeNeeded(a.ID, fmt.Sprintf("version %d is %s", a.Live, head.State)), nil
	}
	if s, err = c.placeOf(head); err != nil {
		return nil, nil, nil, err
	}
	chain := s.chain(head.Position)
	if chain.NeedsKeyframe(int64(content.Bytes)) || head.Position == math.MaxUint32 {
		return nil, nil, keyframeNeeded(a.ID, fmt.Sprintf("a delta of %d bytes would follow a keyframe of %d and %d deltas of %d",
			content.Bytes, chain.Keyframe, chain.Deltas, chain.DeltaBytes)), nil
	}
	return head, s, nil, nil
}

func keyframeNeeded(id hawser.AgentID, msg string) error {
	return &hawser.Error{Code: hawser.CodeKeyframeNeeded, Op: "save", Key: id.String(), Msg: msg + "; save the whole state"}
}

// Keep stores the content of s, which was checked, and describes the version that it becomes. It
// refuses a delta that does not fit. Nothing refers to the content but that version.
func (s *Save) Keep(c Histories, a *table.Agent, content Stored) (rec *table.VersionRecord, refusal, err error) {
	if refusal, err := quota.Check(c.Tx, "save", quota.Growth{Agent: a, Bytes: content.Bytes}); err != nil || refusal != nil {
		return nil, refusal, err
	}
	var at table.Place
	if s.Base == nil {
		at = c.newSegment(table.Place{}, record.Chain{}, content)
	} else if at, refusal, err = c.storeDelta(a, s.Base, content); err != nil || refusal != nil {
		return nil, refusal, err
	}
	return s.record(at, content.Bytes), nil, nil
}

// record describes the version that s makes, whose content is at a place.
func (s *Save) record(at table.Place, bytes uint64) *table.VersionRecord {
	size := s.Size
	if s.Base == nil {
		size = s.Content.Size
	}
	return &table.VersionRecord{
		Kind: hawser.RequestSave, Nonce: s.Request.Nonce, Expect: s.Expect,
		SHA: s.SHA256, Size: size, Stored: bytes, Segment: at.Segment, Position: at.Position,
		Instance: s.Instance, ContentType: s.ContentType, Schema: s.Schema, Labels: s.Labels, Derived: s.DerivedFrom,
		Moved: s.Moved(),
	}
}

// AddVersion makes rec, whose content has its reference, the head of a. It
// sets what follows from that. Forced, it ends the claim that there is.
func (c Histories) AddVersion(a *table.Agent, rec *table.VersionRecord, forced bool) (table.Result, error) {
	if forced {
		if err := c.Depose(a, rec.Kind.String()+` by force, by "`+rec.Instance+`"`); err != nil {
			return table.Result{}, err
		}
	}
	rec.Number, rec.State = a.Head+1, hawser.VersionLive
	if a.Live == 0 {
		a.Created, a.Oldest = c.State.Time, rec.Number
		c.State.Agents++
	}
	c.Revise()
	rec.Parent, rec.Epoch = a.Live, a.Under
	rec.Created, rec.Revision = c.State.Time, hawser.Revision(c.State.Revision)
	a.Live = rec.Number
	a.Versions++
	a.Stored += rec.Stored
	c.putDerived(a.ID, rec)
	if err := c.take(a, rec); err != nil {
		return table.Result{}, err
	}
	if err := c.Account(a); err != nil { // the next command is judged by it
		return table.Result{}, err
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

// ChainOf sums up how a version that is there is stored.
func (c Histories) ChainOf(rec *table.VersionRecord) (record.Chain, error) {
	s, err := c.placeOf(rec)
	if err != nil {
		return record.Chain{}, err
	}
	return s.chain(rec.Position), nil
}

// take gives the next number of a's chain to rec, and lets the record go that
// thereby leaves the window, if its version is gone.
func (c Histories) take(a *table.Agent, rec *table.VersionRecord) error {
	a.Head, a.Changed = rec.Number, true
	a.Nonces.Add(rec.Number, rec.Nonce)
	c.PutRecord(a.ID, rec)
	if a.Head <= window || a.Head-window > max(a.Floor, a.Stubs) {
		return nil
	}
	old, err := c.Record(a.ID, a.Head-window)
	if err != nil || old == nil || old.State != hawser.VersionGone && old.Number > a.Floor {
		return err
	}
	if old.State != hawser.VersionGone && c.State.Level >= table.Level3 {
		if floor, err := c.Reclaimable(a); err != nil || old.Number > floor { // it can come back
			return err
		}
	}
	return c.dropVersion(a, old)
}

// dropVersion removes a version, or a number that is none: its reference to
// the content, and what is known of it but for what the window keeps.
func (c Histories) dropVersion(a *table.Agent, rec *table.VersionRecord) error {
	if rec.State != hawser.VersionGone {
		c.dropDerived(a.ID, rec)
		if err := c.Release(rec); err != nil {
			return err
		}
	}
	switch {
	case rec.Number+window <= a.Head:
		c.DropRecord(a.ID, rec.Number)
	case rec.State != hawser.VersionGone:
		c.PutRecord(a.ID, rec.Stub())
	}
	return nil
}

// moved are the fields that say what a save consumes and sends.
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

// Moved identifies what s consumes and sends: empty for nothing, else 16 bytes.
func (s *Save) Moved() []byte {
	if len(s.Consume) == 0 && len(s.Emit) == 0 {
		return nil
	}
	sum := sha256.Sum256(table.Encode(nil, moved{s}))
	return sum[:16]
}
