// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// Limits of imports. Each is frozen at the feature level that introduced it.
const (
	// maxImport limits the total size of the items in one [ImportItems].
	maxImport = 256 << 10
	// maxCounter bounds the numbers, revisions and segment IDs in an archive, so that they cannot
	// overflow later.
	maxCounter = 1 << 62
	// maxToken bounds generations and epochs, which make up fencing tokens.
	maxToken = math.MaxUint32 - 1<<20
	// maxAhead limits how far an archive's timestamps may be ahead of the machine's clock.
	maxAhead = int64(24 * time.Hour)
)

// ImportStart starts restoring an archive into a machine that has never held an agent. If that
// import has already started, it only reports progress: the result's Number counts the applied
// items. Until [ImportEnd], commands are rejected unless their traits have DuringImport set. After
// the import has ended, ImportStart returns the result of the ImportEnd.
type ImportStart struct {
	// Archive is the archive's SHA-256, which names the import.
	Archive hawser.Hash
	// Generation and Revision are copied from the archive's header.
	Generation, Revision uint64
}

// ImportItems applies archive items, encoded by [snapshot.AppendItem], in order. It skips items
// that were already applied, so the command may be retried, even with different boundaries. The
// result's Number is as for [ImportStart]. If an item is rejected, the import has failed and can
// only be aborted.
type ImportItems struct {
	Archive hawser.Hash
	// Sequence is the number of archive items before Items[0].
	Sequence uint64
	Items    [][]byte
}

// ImportEnd completes an import once all items have been applied. The cluster then has a new
// generation, and its revision continues above the archive's.
type ImportEnd struct {
	Archive hawser.Hash
	// Agents is the expected number of live agents, and Versions the expected total of versions.
	Agents, Versions uint64

	// The following fields were added in [table.Level11].

	// Source is the ID of the cluster that wrote the archive, or zero if it is unknown. It is the origin
	// of the idempotency keys of an archive below format 7.
	Source [16]byte
	// KeepsKeys makes the cluster inherit those keys. The cluster serves clients before an fsm.Continue
	// can follow, so that command would be too late for the first effects.
	KeepsKeys bool
}

// ImportAbort cancels an import and empties the machine.
type ImportAbort struct {
	// Archive is the hash of the archive whose import is to be canceled. Zero cancels any import.
	Archive hawser.Hash
}

// Fields implements [table.Record].
func (i *ImportStart) Fields(f *table.Fields) {
	f.Raw(i.Archive[:])
	f.Uint(&i.Generation, &i.Revision)
}

// Traits implements fsm.Treated.
func (i *ImportStart) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Note implements [audit.Noted].
func (i *ImportStart) Note() *audit.Note {
	return &audit.Note{Action: "restore archive", Detail: i.Archive.String()}
}

// Fields implements [table.Record].
func (i *ImportItems) Fields(f *table.Fields) {
	f.Raw(i.Archive[:])
	f.Uint(&i.Sequence)
	for n := range table.Items(f, 1, &i.Items) {
		f.Bytes(&i.Items[n])
	}
}

// Traits implements fsm.Treated.
func (i *ImportItems) Traits() table.Traits {
	t := table.Traits{Grows: true, Bulk: true, DuringImport: true}
	for _, item := range i.Items {
		t.Bytes += len(item)
	}
	return t
}

// Fields implements [table.Record].
func (i *ImportEnd) Fields(f *table.Fields) {
	f.Raw(i.Archive[:])
	f.Uint(&i.Agents, &i.Versions)
	if f.More(i.FieldLevel() != 0) {
		f.Raw(i.Source[:])
		f.Bool(&i.KeepsKeys)
		f.Check(i.FieldLevel() != 0)
	}
}

// FieldLevel implements fsm.fieldLeveler.
func (i *ImportEnd) FieldLevel() uint32 {
	if i.Source != [16]byte{} || i.KeepsKeys {
		return table.Level11
	}
	return 0
}

// Traits implements fsm.Treated.
func (i *ImportEnd) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Fields implements [table.Record].
func (i *ImportAbort) Fields(f *table.Fields) { f.Raw(i.Archive[:]) }

// Traits implements fsm.Treated.
func (i *ImportAbort) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Note implements [audit.Noted].
func (i *ImportAbort) Note() *audit.Note { return &audit.Note{Action: "abort restore of archive"} }

func importError(code hawser.Code, format string, args ...any) error {
	return hawser.Errorf(code, "import", "", format, args...)
}

// Apply implements fsm.Command.
func (i *ImportStart) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	rec, err := c.currentImport()
	if err != nil {
		return table.Result{}, err
	}
	switch {
	case i.Generation > maxToken || i.Revision > maxCounter:
		return c.Refuse(importError(hawser.CodeInvalid, "generation %d or revision %d is out of range", i.Generation, i.Revision))
	case rec != nil && rec.archive == i.Archive && (c.State.Importing || rec.end != 0):
		return c.importResult(rec)
	case c.State.Importing:
		return c.Refuse(importError(hawser.CodeRefused, "another archive, %s, is being restored; abort that restore first", rec.archive))
	case c.State.Revision != 0:
		return c.Refuse(importError(hawser.CodeRefused, "the cluster is in use, at revision %d; a full restore needs a new cluster", c.State.Revision))
	}
	rec = &importRecord{archive: i.Archive, generation: i.Generation, revision: i.Revision}
	c.State.Importing = true
	c.Put(importKey(), table.Encode(nil, rec))
	return c.importResult(rec)
}

// importResult returns the result of an accepted import command, or the stored failure. After the
// import has ended, the result always has the revision of the ImportEnd.
func (c Histories) importResult(rec *importRecord) (table.Result, error) {
	if rec.failure != "" {
		return c.Refuse(importError(hawser.CodeCorrupt, "item %d was rejected: %s; abort the import", rec.items, rec.failure))
	}
	res := c.Result()
	res.Number = rec.items
	if rec.end != 0 {
		res.Revision = hawser.Revision(rec.end)
	}
	return res, nil
}

// importOf returns the record of the current or last import, or a refusal if that import is of a
// different archive.
func (c Histories) importOf(archive hawser.Hash) (rec *importRecord, refusal, err error) {
	rec, err = c.currentImport()
	if err != nil {
		return nil, nil, err
	}
	if rec == nil || rec.archive != archive {
		return nil, importError(hawser.CodeRefused, "archive %s is not being restored", archive), nil
	}
	return rec, nil, nil
}

// Apply implements fsm.Command.
func (i *ImportItems) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	return c.importItems(i.Archive, i.Sequence, i.Items, func(rec *importRecord, item snapshot.Item) (refusal, err error) {
		m := importer{c: c, rec: rec}
		return m.importItem(item)
	})
}

// Work holds the state of an import of work items: messages, effects, transactions and cuts.
type Work struct {
	// Revision is the archive's revision.
	Revision uint64
	// Journal is the number of an imported effect journal that belongs to no agent and exists only
	// for a fork. It is set until the journal of that fork has been imported, and is 0 otherwise.
	Journal uint64
	// CheckTimes refuses times that are far ahead of the cluster's clock. Otherwise it ensures that the
	// clock has reached them at the end of the import.
	CheckTimes func(stamps ...int64) (refusal error)
}

// ImportWork imports the items that follow the agents in an archive: messages, effects,
// transactions and cuts. It calls take to import each item; take may reject the item by returning a
// refusal. Commands that use ImportWork behave like [ImportItems].
func (c Histories) ImportWork(
	archive hawser.Hash, sequence uint64, items [][]byte, take func(snapshot.Item, *Work) (refusal, err error),
) (table.Result, error) {
	return c.importItems(archive, sequence, items, func(rec *importRecord, item snapshot.Item) (refusal, err error) {
		m := importer{c: c, rec: rec}
		if missing := m.missing(); rec.stage != importWork && missing != "" {
			return errors.New(missing), nil
		}
		rec.stage = importWork
		w := Work{Revision: rec.revision, Journal: rec.journal, CheckTimes: m.checkTimes}
		refusal, err = take(item, &w)
		rec.journal = w.Journal
		return refusal, err
	})
}

// importItems applies the items that have not been applied yet.
//
// The text of an item's refusal is stored, and so enters the replica digest. Never reword an error
// that snapshot.ParseItem or take can return, or replicas of different releases would diverge.
func (c Histories) importItems(
	archive hawser.Hash, sequence uint64, items [][]byte, take func(*importRecord, snapshot.Item) (refusal, err error),
) (table.Result, error) {
	rec, refusal, err := c.importOf(archive)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	size := 0
	for _, item := range items {
		size += len(item)
	}
	switch {
	case size > maxImport:
		return c.Refuse(importError(hawser.CodeInvalid, "the items have %d bytes, the limit is %d", size, maxImport))
	case sequence > rec.items:
		return c.Refuse(importError(hawser.CodeRefused, "the batch starts at item %d, but %d items were applied", sequence, rec.items))
	case rec.failure != "" || uint64(len(items)) <= rec.items-sequence:
		return c.importResult(rec) // all of these items were already applied, or the import has failed
	case !c.State.Importing:
		return c.Refuse(importError(hawser.CodeRefused, "the archive has %d more items than were restored", sequence+uint64(len(items))-rec.items))
	}
	for _, encoded := range items[rec.items-sequence:] {
		item, refusal := parseItem(encoded, c.State.Level)
		if refusal == nil {
			if refusal, err = take(rec, item); err != nil {
				return table.Result{}, err
			}
		}
		if refusal != nil {
			rec.failure = refusal.Error()
			break
		}
		rec.items++
	}
	c.Put(importKey(), table.Encode(nil, rec))
	return c.importResult(rec)
}

// parseItem decodes an item, and rejects it if it needs a higher feature level. The leader waits for
// that level before it proposes the item.
func parseItem(encoded []byte, level uint32) (item snapshot.Item, refusal error) {
	item, refusal = snapshot.ParseItem(encoded)
	switch {
	case level < table.Level11 && snapshot.NeedsSteps(item):
		return nil, errors.New("archive format 7 needs feature level 11")
	case level < table.Level8 && snapshot.NeedsFences(item):
		// Older members reject the flag as a trailing byte. Another trailing byte yields their text.
		return snapshot.ParseItem(append(slices.Clip(encoded), 0))
	case level < table.Level7 && snapshot.NeedsTxnLog(item):
		return nil, errors.New("the transaction log needs feature level 7")
	}
	return item, refusal
}

// Apply implements fsm.Command.
func (i *ImportEnd) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	rec, refusal, err := c.importOf(i.Archive)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	m := &importer{c: c, rec: rec}
	switch missing := m.missing(); {
	case rec.failure != "":
		return c.importResult(rec)
	case missing != "":
		return c.Refuse(importError(hawser.CodeCorrupt, "the archive is incomplete: %s", missing))
	case rec.agents != i.Agents || rec.versions != i.Versions:
		return c.Refuse(importError(hawser.CodeCorrupt, "restored %d agents and %d versions, but the archive declares %d and %d",
			rec.agents, rec.versions, i.Agents, i.Versions))
	case !c.State.Importing: // the import has already ended, so this is a retry
		return c.importResult(rec)
	}
	c.State.Importing = false
	rec.origin = cmp.Or(rec.origin, i.Source)
	if i.KeepsKeys {
		c.State.Origin = rec.origin
	}
	c.State.Time = max(c.State.Time, rec.newest)
	c.State.Generation = max(c.State.Generation, rec.generation+1, uint64(c.State.Time)/uint64(time.Second))
	c.State.Revision = max(c.State.Revision, rec.revision) + 1
	if c.State.Level >= table.Level5 {
		MarkRestored(&c.State)
	}
	c.State.Retention = c.State.Revision
	c.State.Trimmed = c.State.Revision
	if c.State.Counts != 0 {
		c.State.Counts++
	}
	if err := (queue.Index{Tx: tx}).StartBackfill(hawser.AgentID{}); err != nil {
		return table.Result{}, err
	}
	rec.end = c.State.Revision
	c.Put(importKey(), table.Encode(nil, rec))
	return c.importResult(rec)
}

// Apply implements fsm.Command.
func (i *ImportAbort) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	rec, err := c.currentImport()
	if err != nil {
		return table.Result{}, err
	}
	switch {
	case !c.State.Importing:
		return c.Refuse(importError(hawser.CodeRefused, "no archive is being restored"))
	case i.Archive != hawser.Hash{} && i.Archive != rec.archive:
		return c.Refuse(importError(hawser.CodeRefused, "another archive, %s, is being restored", rec.archive))
	}
	c.Wipe()
	c.Drop(importKey())
	return c.Result(), nil
}

// ImportProgress describes the progress of an import.
type ImportProgress struct {
	Archive hawser.Hash
	// Items counts the applied items, Agents the live agents among them, and Versions the versions.
	Items, Agents, Versions uint64
	// Failure is the reason why an item was rejected, or empty.
	Failure string
	// Done is set when the import has ended.
	Done bool
}

// Import returns the progress of the last import, or false if there was none.
func (v *View) Import() (ImportProgress, bool, error) {
	value, ok, err := v.Snap.Get(importKey())
	if err != nil || !ok {
		return ImportProgress{}, false, err
	}
	rec, err := table.Parse[importRecord](value)
	if err != nil {
		return ImportProgress{}, false, table.Damaged("import", err)
	}
	return ImportProgress{
		Archive: rec.archive, Items: rec.items, Agents: rec.agents, Versions: rec.versions, Failure: rec.failure, Done: !v.State.Importing,
	}, true, nil
}

func importKey() []byte { return []byte("mimport") }

// importRecord is the stored progress of an import. It is kept after the import ends, so that
// retries are recognized.
type importRecord struct {
	archive              hawser.Hash
	generation, revision uint64
	// items counts the applied items. failure is the reason why the next item was rejected.
	items   uint64
	failure string
	// end is the revision of the ImportEnd, or 0 until then.
	end uint64
	// all counts the imported agents, and agents counts those of them that have a live version.
	// versions counts the imported versions.
	all, agents, versions uint64
	// loose counts the imported segments whose last keyframe or delta is not yet referenced by a
	// version or another segment.
	loose uint64
	// newest is the newest timestamp in any item imported so far.
	newest int64

	// stage and last are the type and key of the most recently imported policy, namespace floor or
	// agent. They are used to check the order of items.
	stage importStage
	last  string
	// agent is the agent being imported. remaining is the number of its versions that have not
	// arrived yet. seen is the highest version number so far. inVersions is set once a version has
	// arrived, after which no further segments are allowed for the agent.
	agent      hawser.AgentID
	remaining  uint64
	seen       uint64
	inVersions bool
	// segment is the number of the segment being imported. The fields parent, first and shared are
	// its attributes.
	segment uint64
	parent  table.Place
	first   uint32
	shared  bool
	// empty is set until the first keyframe or delta of the segment being imported arrives.
	empty bool
	// content is the multi-part keyframe or delta that is being imported. partsReceived counts its
	// parts so far, and sum is their running checksum.
	content       record.Content
	partsReceived uint32
	sum           uint32

	// journal is the number of an imported effect journal that belongs to no agent and exists only
	// for a fork. It is set until the journal of that fork has been imported; see [Work].
	journal uint64
	// hasFences is set if the archive records whether each agent is fenced, from [table.Level8] on.
	hasFences bool
	// origin is the origin of the archive's idempotency keys, or zero if it is unknown. It is stored from
	// [table.Level11] on.
	origin [16]byte
}

type importStage uint8

const (
	importPolicies importStage = iota
	importFloors
	importAgents
	importWork // messages, effects, transactions and cuts, from [table.Level2] on
)

// Fields implements [table.Record].
func (i *importRecord) Fields(f *table.Fields) {
	f.Format()
	f.Raw(i.archive[:])
	f.Uint(&i.generation, &i.revision, &i.items, &i.end, &i.all, &i.agents, &i.versions, &i.loose)
	f.Int63(&i.newest)
	f.String(&i.failure)
	f.Byte((*byte)(&i.stage))
	f.String(&i.last)
	f.Agent(&i.agent)
	f.Uint(&i.remaining, &i.seen)
	f.Bool(&i.inVersions)
	f.Uint(&i.segment, &i.parent.Segment)
	f.Uint32(&i.parent.Position, &i.first)
	f.Bool(&i.shared, &i.empty)
	f.Byte((*byte)(&i.content.Kind))
	f.Byte((*byte)(&i.content.Encoding))
	f.Uint(&i.content.Size)
	f.Uint32(&i.content.CRC32C, &i.content.Parts, &i.partsReceived, &i.sum)
	i.optionalFields(f)
	f.Check(i.stage <= importWork)
}

// optionalFields codes the fields of later feature levels. Fields that are zero are omitted from the end.
func (i *importRecord) optionalFields(f *table.Fields) {
	hasLevel11 := func() bool { return i.origin != [16]byte{} }
	hasLevel8 := func() bool { return i.hasFences || hasLevel11() }
	if !f.More(i.journal != 0 || hasLevel8()) {
		return
	}
	f.Uint(&i.journal)
	if f.More(hasLevel8()) {
		f.Bool(&i.hasFences)
		if f.More(hasLevel11()) {
			f.Raw(i.origin[:])
			f.Check(hasLevel11())
		}
		f.Check(hasLevel8())
	}
	f.Check(i.journal != 0 || hasLevel8())
}

// currentImport returns the record of the current or last import, or nil.
func (c Histories) currentImport() (*importRecord, error) {
	value, err := c.Get(importKey())
	if err != nil || value == nil {
		return nil, err
	}
	rec, err := table.Parse[importRecord](value)
	if err != nil {
		return nil, table.Damaged("import", err)
	}
	return rec, nil
}

// Imported reports whether the cluster was restored from an archive. It also returns the origin of the
// archive's idempotency keys, or zero if the origin is unknown.
func (c Histories) Imported() (origin [16]byte, isImported bool, err error) {
	rec, err := c.currentImport()
	if err != nil || rec == nil {
		return origin, false, err
	}
	return rec.origin, rec.end != 0, nil
}
