// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Item is one record of an archive: a pointer to one of this package's item types. Items appear in
// the following order, which FORMAT.md describes. First come the items of [Access], then the
// [TxnLogMarker], then policies, then floors.
//
// The agents follow in ascending order of namespace and name. Each agent is followed
// by the segments that it needs and that have not appeared yet, each with its contents, and then by
// its versions, oldest first. Work items follow the last agent; see [Header].
type Item interface {
	itemType() itemType
	// fields encodes or decodes the body of the item, and validates it while decoding.
	fields(f *fields)
}

// itemType is the first byte of an encoded item. The values are stored, so only append.
type itemType uint8

const (
	typePolicy itemType = iota + 1
	typeFloor
	typeAgent
	typeSegment
	typeContent
	typePart
	typeVersion

	// The following types describe messages, effects, transactions and cuts. They were added in
	// format 2.
	typeInbox
	typeMessage
	typeSession
	typeJournal
	typeEffect
	typeTransaction
	typeCut

	// The following types describe tokens and access rules. They were added in format 3.
	typeToken
	typeRule
	typeEnforcement
	// The following types describe transaction logs. They were added in format 5.
	typeTxnLogMarker
	typeTxnLog
	typeTxnRollback
	typeDecision
	// The following types hold the messages of cuts. They were added in format 5.
	typeKeptInboxes
	typeKeptMessage
	// The following type was added in format 7.
	typeStepCommit
)

// MaxItem is the maximum size of an encoded item in bytes.
const MaxItem = record.PartSize + 64<<10

// Policy is a retention policy.
type Policy struct{ hawser.Policy }

// Floor is the lower bound for the version numbers and epochs of new agents in a namespace. It
// prevents the reuse of numbers after the tombstones of deleted agents have been removed.
type Floor struct {
	Namespace string
	// Number and Epoch are the highest version number and the highest epoch of any agent whose
	// tombstone was removed.
	Number, Epoch uint64
}

// Agent describes a live or deleted agent.
type Agent struct {
	ID hawser.AgentID
	// Head is the highest version number that the agent has used, including deletes. Live is the
	// number of the head version, or 0 for a deleted agent. Floor is the number of the last delete;
	// all versions are above it.
	Head, Live, Floor uint64
	Epoch             uint64
	// Versions is the number of Version items that follow.
	Versions uint64
	// Created and Deleted are unix nanoseconds, 0 for never.
	Created, Deleted int64
	// Fenced is set if the agent accepts writes only under a claim. It is always false in an archive
	// without [Header].Fences.
	Fenced bool
}

// Segment is a sequence of keyframes and deltas ("contents") at consecutive positions. Its Content
// items follow it. If a later agent needs more contents of a shared segment, the Segment item
// appears again with that agent, followed only by the additional contents.
type Segment struct {
	// ID orders segments: a parent's ID is lower than its child's.
	ID uint64
	// Parent and ParentPosition identify the base content of the first delta. They are 0 if the
	// first content is a keyframe.
	Parent         uint64
	ParentPosition uint32
	// First is the position of the segment's first keyframe or delta.
	First uint32
	// Shared indicates that versions of several agents may refer to the segment.
	Shared bool
}

// Content is a keyframe or a delta. It takes the next position in the segment that the last Segment
// item began. Its Upload field is not stored. If Parts is not 0, Data is empty and that number of
// Part items follows.
type Content struct {
	Segment  uint64
	Position uint32
	record.Content
}

// Part is the next piece of the data of the preceding [Content] item.
type Part struct {
	Index uint32
	// Data has record.PartSize bytes, except that the last part may be shorter.
	Data []byte
}

// Version is a version of the agent that the last Agent item in the archive describes.
type Version struct {
	// The Agent field of Version is not set. Its field Txn is set from format 5 on.
	hawser.Version
	// Kind, Nonce and Expect describe the request that created the version.
	Kind   hawser.RequestKind
	Nonce  hawser.Nonce
	Expect *uint64
	// Segment and Position locate the version's content.
	Segment  uint64
	Position uint32
}

func (*Policy) itemType() itemType  { return typePolicy }
func (*Floor) itemType() itemType   { return typeFloor }
func (*Agent) itemType() itemType   { return typeAgent }
func (*Segment) itemType() itemType { return typeSegment }
func (*Content) itemType() itemType { return typeContent }
func (*Part) itemType() itemType    { return typePart }
func (*Version) itemType() itemType { return typeVersion }

// AppendItem appends the encoding of item to dst. [ParseItem] decodes it if the item is well
// formed. AppendItem does not retain item.
func AppendItem(dst []byte, item Item) []byte {
	f := fields{Fields: codec.Encoder(append(dst, byte(item.itemType())))}
	item.fields(&f)
	return f.Buffer()
}

// ParseItem decodes one item. It accepts only the canonical encoding of a well-formed item; the
// caller must check that several items are consistent with each other. Data fields of the result
// alias b. ParseItem allocates at most a small multiple of len(b). Errors match hawser.ErrCorrupt.
func ParseItem(b []byte) (Item, error) {
	// The state machine stores the text of these errors in the record of a failed import. Changing
	// a message, or the order of the checks, would make replicas of different versions diverge.
	if len(b) > MaxItem {
		return nil, corruptItem("it has %d bytes, the most is %d", len(b), MaxItem)
	}
	if len(b) == 0 {
		return nil, corruptItem("it is empty")
	}
	known, ok := itemTypes[itemType(b[0])]
	if !ok {
		return nil, corruptItem("its type %d is unknown; a newer Hawser may know it", b[0])
	}
	item, f := known.make(), decoder(b[1:])
	item.fields(f)
	f.check(f.atEnd(), "bytes follow it")
	if f.Bad() {
		return nil, corruptItem("a %s: %s", itemType(b[0]), f.failure())
	}
	return item, nil
}

// itemTypes maps each item type to its name and constructor.
var itemTypes = map[itemType]struct {
	name string
	make func() Item
}{
	typePolicy:      {"policy", func() Item { return new(Policy) }},
	typeFloor:       {"floor", func() Item { return new(Floor) }},
	typeAgent:       {"agent", func() Item { return new(Agent) }},
	typeSegment:     {"segment", func() Item { return new(Segment) }},
	typeContent:     {"content", func() Item { return new(Content) }},
	typePart:        {"part", func() Item { return new(Part) }},
	typeVersion:     {"version", func() Item { return new(Version) }},
	typeInbox:       {"inbox", func() Item { return new(Inbox) }},
	typeMessage:     {"message", func() Item { return new(Message) }},
	typeSession:     {"session", func() Item { return new(Session) }},
	typeJournal:     {"journal", func() Item { return new(Journal) }},
	typeEffect:      {"effect", func() Item { return new(Effect) }},
	typeTransaction: {"transaction", func() Item { return new(Transaction) }},
	typeCut:         {"cut", func() Item { return new(Cut) }},
	typeToken:       {"token", func() Item { return new(Token) }},
	typeRule:        {"rule", func() Item { return new(Rule) }},
	typeEnforcement: {"enforcement", func() Item { return new(Enforcement) }},

	typeTxnLogMarker: {"transaction log marker", func() Item { return new(TxnLogMarker) }},
	typeTxnLog:       {"transaction log", func() Item { return new(TxnLog) }},
	typeTxnRollback:  {"rollback", func() Item { return new(TxnRollback) }},
	typeDecision:     {"decision", func() Item { return new(Decision) }},
	typeKeptInboxes:  {"kept inboxes", func() Item { return new(KeptInboxes) }},
	typeKeptMessage:  {"kept message", func() Item { return new(KeptMessage) }},

	typeStepCommit: {"step commit", func() Item { return new(StepCommit) }},
}

// String returns the name of the type.
func (t itemType) String() string {
	if known, ok := itemTypes[t]; ok {
		return known.name
	}
	return fmt.Sprintf("item type %d", uint8(t))
}

func corruptItem(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeCorrupt, "archive item", "", format, args...)
}
