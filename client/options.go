// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// SaveOption is an option of [Agent.Save].
type SaveOption interface{ applySave(o *saveOptions) }

// DeleteOption is an option of [Agent.Delete].
type DeleteOption interface{ applyDelete(o *writeOptions) }

// WriteOption is an option of [Agent.Save], [Agent.Delete] and [Agent.Rollback].
type WriteOption interface {
	SaveOption
	DeleteOption
}

// LabelOption sets labels for [Agent.Save], [Sender.Send] and [Emit].
type LabelOption interface {
	SaveOption
	MessageOption
}

// ForkOption is an option of [Agent.Fork].
type ForkOption interface{ applyFork(o *forkOptions) }

// RequestOption is an option of any write that has a request id. [WithFence] also applies to
// effects.
type RequestOption interface {
	WriteOption
	ForkOption
	EffectOption
}

// VersionOption selects a version for [Agent.Restore] and [Agent.Fork].
type VersionOption interface {
	RestoreOption
	ForkOption
}

// RetentionOption is an option of [Client.SetRetention] and [Client.RemoveRetention].
type RetentionOption interface{ applyRetention(o *retentionOptions) }

// RestoreOption is an option of [Agent.Restore].
type RestoreOption interface{ applyRestore(o *readOptions) }

// ListOption is an option of calls that return a list, such as [Agent.Versions], [Client.Agents]
// and [Client.Impact].
type ListOption interface{ applyList(o *readOptions) }

// ReadOption is an option of any read.
type ReadOption interface {
	RestoreOption
	ListOption
}

// condition is the kind of precondition that a write puts on the head.
type condition uint8

const (
	conditionHandle  condition = iota // the head that the handle last observed
	conditionVersion                  // the head must have the version number in writeOptions.expect
	conditionNone
)

type writeOptions struct {
	condition condition
	expect    uint64
	id        *hawser.RequestID
	first     bool // true if the id has not been sent before
	fence     uint64
	force     bool
	purge     bool
	// highest is the agent's highest version number, if the write has read it.
	highest *versionNumber
	// isReissued is set once the cluster has rejected a request id of the write.
	isReissued bool
}

// versionNumber is the number of a version, and the cluster generation in which it is valid.
type versionNumber struct {
	generation hawser.Generation
	number     uint64
}

type saveOptions struct {
	writeOptions
	labels      map[string]string
	tags        *hawserv1.Tags // nil keeps the agent's tags
	contentType string
	schema      string
	hasSchema   bool // set by Schema, even for an empty schema
	txnAttempt  uint64
	derivedFrom []hawser.VersionRef
	consume     []uint64
	emit        []emission
	effects     []*hawserv1.EffectEnd
	readBase    bool
	sharesState bool // the caller never modifies the state, so the cache needs no copy
	restored    *hawserv1.RestoredFrom
	patched     *Patched
	queue       *string     // the queue name that was passed to WakeAt, or nil
	sha         hawser.Hash // the expected hash; zero disables the check
}

type forkOptions struct {
	writeOptions
	version uint64 // 0 for the head
}

type retentionOptions struct {
	dryRun    bool
	onCounted func(Pruning)
}

type readOptions struct {
	deletedVersion uint64 // with isDeleted; 0 for the newest version
	versionTags    []string

	stale       bool
	lastCopy    bool
	access      bool
	since       []byte // the position after which an export starts
	imported    []byte // the hash of the archive whose unfinished import an export reads
	onMessage   func() // called for each message of an export
	minRevision hawser.Revision
	version     uint64 // 0 for the head
	limit       int    // 0 means no limit
	wholeBytes  int    // the total size of the long values that a diff returns whole
	rest        *string
	onProgress  func(to string) bool
	noMessages  bool
	isDeleted   bool // read the agent in the trash
	isForCache  bool // the caller only computes a delta from the result, so no memory stays reserved for it
	sharesState bool // the result may share memory with base or with the cache, because the caller does not modify the result
	labels      map[string]string
	tags        []string
	isLost      bool         // set by HasLostTags
	isByTag     bool         // set by HasTags, even without a tag
	before      uint64       // 0 means no upper bound
	base        *cachedState // a version that the caller already has, used as the base of deltas
	isDelta     bool         // return a delta against base instead of the state
	baseSize    int64        // the size of the base version; needed if isDelta is set, because the field base then holds no content
}

type writeOption func(o *writeOptions)

func (f writeOption) applySave(o *saveOptions)    { f(&o.writeOptions) }
func (f writeOption) applyDelete(o *writeOptions) { f(o) }

type requestOption func(o *writeOptions)

func (f requestOption) applySave(o *saveOptions)     { f(&o.writeOptions) }
func (f requestOption) applyDelete(o *writeOptions)  { f(o) }
func (f requestOption) applyFork(o *forkOptions)     { f(&o.writeOptions) }
func (f requestOption) applyEffect(o *effectOptions) { f(&o.writeOptions) }

type saveOption func(o *saveOptions)

func (f saveOption) applySave(o *saveOptions) { f(o) }

type labelOption map[string]string

func (l labelOption) applySave(o *saveOptions)       { o.labels = l.add(o.labels) }
func (l labelOption) applyMessage(o *messageOptions) { o.labels = l.add(o.labels) }

func (l labelOption) add(to map[string]string) map[string]string {
	if to == nil {
		to = make(map[string]string, len(l))
	}
	maps.Copy(to, l)
	return to
}

type readOption func(o *readOptions)

func (f readOption) applyRestore(o *readOptions) { f(o) }
func (f readOption) applyList(o *readOptions)    { f(o) }

type versionOption uint64

func (v versionOption) applyRestore(o *readOptions) { o.version = uint64(v) }
func (v versionOption) applyFork(o *forkOptions)    { o.version = uint64(v) }

type listOption func(o *readOptions)

func (f listOption) applyList(o *readOptions) { f(o) }

// ExpectVersion makes the write conditional on the agent's head having this
// number, whatever the handle has seen. 0 means that the agent must not exist.
func ExpectVersion(number uint64) WriteOption {
	return writeOption(func(o *writeOptions) { o.condition, o.expect = conditionVersion, number })
}

// Overwrite makes the write unconditional: it succeeds whatever the current head is. Unless it is
// made under a claim, the write first reads the head's number, so that it can be retried through a
// failover. A save skips that read if the client has saved the agent within the last second.
func Overwrite() WriteOption {
	return writeOption(func(o *writeOptions) { o.condition = conditionNone })
}

// WithFence attaches a fencing token ([hawser.Fence]) to a write. Use it if another process claimed
// the agent and passed the token to this one. A [Claim] attaches its token automatically.
func WithFence(token uint64) RequestOption {
	return requestOption(func(o *writeOptions) { o.fence = token })
}

// Purge makes a delete permanent. [Agent.Undelete] cannot restore the agent, and the cluster
// removes it from the archives that it has written. An agent that is already deleted can also be
// purged.
//
// Only the named agent is removed. Package erasure purges a conversation with all its agents.
func Purge() DeleteOption { return deleteOption(func(o *writeOptions) { o.purge = true }) }

type deleteOption func(o *writeOptions)

func (f deleteOption) applyDelete(o *writeOptions) { f(o) }

// Force makes a save or rollback end any claim on the agent, and write without a claim. It is meant
// for manual repairs.
func Force() WriteOption {
	return writeOption(func(o *writeOptions) { o.force = true })
}

// WithRequestID retries a write whose outcome is unknown, with its original id and condition. The
// content must be the same. The call returns the result of the first execution, or
// hawser.ErrRequestExpired if it is too late to determine that result. This option overrides
// [ExpectVersion] and [Overwrite].
func WithRequestID(id hawser.RequestID) RequestOption {
	return requestOption(func(o *writeOptions) { o.id, o.first = &id, false })
}

// WithNewRequestID sends a write for the first time under an id that the caller chose. Any process
// that knows the id can retry the write with [WithRequestID]. Take the id's Generation and Seen
// from [Agent.Seen]. This option overrides [ExpectVersion] and [Overwrite].
func WithNewRequestID(id hawser.RequestID) RequestOption {
	return requestOption(func(o *writeOptions) { o.id, o.first = &id, true })
}

// Label attaches a user-defined label to the version or message. At most hawser.MaxLabels labels
// are allowed. If a key is repeated, the last value wins.
func Label(key, value string) LabelOption { return labelOption{key: value} }

// Labels attaches several labels, like [Label]. The map is not retained.
func Labels(labels map[string]string) LabelOption { return labelOption(maps.Clone(labels)) }

// ContentType records the media type of the state, such as "application/json".
func ContentType(contentType string) SaveOption {
	return saveOption(func(o *saveOptions) { o.contentType = contentType })
}

// Schema records which schema or code version wrote the content, so that a
// later reader knows how to read it.
func Schema(schema string) SaveOption {
	return saveOption(func(o *saveOptions) { o.schema, o.hasSchema = schema, true })
}

// ExpectSHA256 makes a save fail with hawser.ErrInvalid if the state's SHA-256 differs from sha.
// The check happens before anything is sent, so a caller that received the hash with the state need
// not verify it separately. The zero hash matches any state.
func ExpectSHA256(sha hawser.Hash) SaveOption {
	return saveOption(func(o *saveOptions) { o.sha = sha })
}

// DerivedFrom records the versions from which the state was computed. They may belong to any
// agents, and at most hawser.MaxDerivedFrom are allowed. [Client.Impact] follows these links.
// Repeated options accumulate.
func DerivedFrom(refs ...hawser.VersionRef) SaveOption {
	return saveOption(func(o *saveOptions) { o.derivedFrom = append(o.derivedFrom, refs...) })
}

// AtVersion restores or forks the version with this number instead of the
// head. A restore then does not move the handle's position. 0 is the head.
func AtVersion(number uint64) VersionOption { return versionOption(number) }

// DryRunOption is an option of the operations that support a dry run.
type DryRunOption interface {
	RetentionOption
	RollbackOption
}

type dryRun struct{}

func (dryRun) applyRetention(o *retentionOptions) { o.dryRun = true }
func (dryRun) applyRollback(o *rollbackOptions)   { o.dryRun = true }

// DryRun reports what would be removed or rolled back, without changing anything.
func DryRun() DryRunOption { return dryRun{} }

// Stale reads the responding node's local state without consulting other nodes. The read is faster,
// but may be out of date.
func Stale() ReadOption {
	return readOption(func(o *readOptions) { o.stale = true })
}

// LastCopy is like [Stale], but is meant for a node that may be the last survivor of its cluster.
// With this option, [Client.Export] also includes the node's log entries that it does not know to
// be committed, because the cluster may have committed them.
func LastCopy() ReadOption {
	return readOption(func(o *readOptions) { o.stale, o.lastCopy = true, true })
}

// WithAccess makes a [Client.ExportAll] of all namespaces begin with the token hashes and access
// rules, if the caller is an administrator. Other reads ignore it.
func WithAccess() ReadOption {
	return readOption(func(o *readOptions) { o.access = true })
}

// ChangesSince makes a [Client.ExportAll] of all namespaces send only the changes after an earlier
// export, whose [ExportStart] had the given Position. It implies [WithAccess]. If the node no longer
// knows the position, it sends a full export; see the field Incremental. Other reads ignore the option.
func ChangesSince(position []byte) ReadOption {
	return readOption(func(o *readOptions) { o.access, o.since = true, position })
}

// OfImport makes a [Client.ExportAll] read the data of an unfinished import of the given archive; see
// [ImportStart].Hold. Other reads ignore it.
func OfImport(archive hawser.Hash) ReadOption {
	return readOption(func(o *readOptions) { o.imported = archive[:] })
}

// MinRevision is like [Stale], but the node waits until it has applied the given revision. Pass the
// revision of a saved version to read your own write, from any process.
func MinRevision(revision hawser.Revision) ReadOption {
	return readOption(func(o *readOptions) { o.stale, o.minRevision = true, revision })
}

// Limit ends a list after n items. 0 is no limit.
func Limit(n int) ListOption {
	return listOption(func(o *readOptions) { o.limit = n })
}

// HasLabel restricts [Agent.Versions] to versions with this label. If it is repeated, a version
// must have all the labels. The node does the filtering. Other lists ignore this option.
func HasLabel(key, value string) ListOption {
	return listOption(func(o *readOptions) { o.labels = labelOption{key: value}.add(o.labels) })
}

// SavedWithTags restricts [Agent.Versions] to versions with all the tags, at most hawser.MaxQueryTags.
// The node does the filtering. Other lists ignore this option.
func SavedWithTags(tags ...string) ListOption {
	tags = slices.Clone(tags)
	return listOption(func(o *readOptions) { o.versionTags = append(o.versionTags, tags...) })
}

// Before restricts [Agent.Versions] to versions with numbers below number; 0 means no bound. Other
// lists ignore this option.
func Before(number uint64) ListOption {
	return listOption(func(o *readOptions) { o.before = number })
}

// From resumes a list at the page token *rest, which is "" for the beginning. When the list stops
// at its [Limit], it sets *rest to the token of the remaining items, or to "" if there are none. A
// token is valid only for the same list. [Client.AllAgents] and [Client.Holdings] ignore this
// option.
func From(rest *string) ListOption {
	return listOption(func(o *readOptions) { o.rest = rest })
}

// Looked reports the progress of a list that is sorted by name. It is meant for [Client.Waiting],
// which may scan many agents between two items. After each page except the last, the list calls the
// callback more with the last name scanned. If the callback returns false, the list stops, and
// [From] can resume it.
func Looked(more func(to string) bool) ListOption {
	return listOption(func(o *readOptions) { o.onProgress = more })
}
