// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/hawserdb/hawser"
)

// Keys sort as bytes. Names hold no control characters, so a zero byte ends
// them and keeps an agent's keys together:
//
//	a ns 0 name              agent with a live version
//	b ns 0 txn 0 index       what a transaction tells a participant
//	c ns 0 name 0 ^number    one record a number of the chain, newest first
//	d ns 0 name 0 number ns 0 name 0 number
//	                         the second version was computed from the first
//	e revision               events of a revision, and of those before it in its entry
//	f ns                     floors: where new agents of the namespace start
//	g ns 0 name              agent with deleted versions left to reclaim
//	h kind ns 0 name         resource that is held or waited for
//	i ns                     number at which new inboxes of the namespace start
//	i ns 0 name              inbox: its counters
//	i ns 0 name 0 number     message
//	j                        newest number of a journal
//	j journal                journal: the effects of an agent
//	j journal d since sequence
//	                         effect that ended: the first version that may reflect it
//	j journal e id           effect
//	j journal o sequence     effect that is open
//	j journal p id 0 digest  the first pieces of a long result
//	j journal r id           result of an effect
//	k time ns 0 txn          transaction with something due at a time
//	l lease                  lease
//	m access|applied|configuration|import|state
//	m limits                 limits of identities and namespaces
//	m trail                  settings and counters of the audit trail
//	m trail shelf number     entry of the audit trail, or moment of the cluster's history
//	m trail m                nodes that the history knows
//	m trail o what ns 0 name 0 instance
//	                         moment that may end, or be counted up
//	n ns                     counters of a namespace's transactions
//	o lease kind ns 0 name   what a lease holds or waits for
//	p upload index           part of a content that is staged in parts
//	q ns 0 name 0 revision   undecided transactions of an agent, in order
//	r                        number of retention policies
//	r ns 0 prefix            retention policy
//	s segment                segment: what is in it, and who refers to it; none for a lone keyframe
//	s segment position       content
//	t ns 0 name              agent without a live version: its counters
//	u upload                 upload that belongs to no content yet
//	v ns                     number of sessions of a namespace
//	v ns 1 identity          number of sessions that count for an identity instead
//	v ns 0 session           session of a sender of messages
//	w kind ns 0 name 0 turn  who waits for a resource, in order
//	x ns 0 txn               transaction
//	y ns 0 name              what an agent has staged with its vote
//	z ns 0 name 0 revision   decision that an agent has not acknowledged
//	C ns                     number of cuts of a namespace
//	C ns 0 name              cut
//	G ns 0 name              agents of that name that were deleted and can come back: as they were
//	E segment position       content of a version that somebody removed, to be erased
//	M ns                     bytes that the metrics of a namespace take
//	M ns 0 name              metrics of an agent: their counters, and what was odd
//	M ns 1 time name         agents with metrics, by when they last had some
//	M ns 2 name 0 place      set of metrics
//	S                        counts of signals
//	S n|s ns 0 name 0 kind number
//	                         open signal: new, or sent to the webhook
//	U ns                     what a namespace has of what is limited there
//	P ns 0 txn               committed transaction that is over
//	P ns 0 0 place           which of them has a place among those that are remembered
//	V                        number of purges
//	V name                   hash of an agent's name: archives from before a revision must not have it
//
// Numbers, revisions and times are big endian: 8 bytes, a position and an index 4; an
// upload, a session and a lease are 16 bytes, a kind is one, a turn 12.
const (
	PrefixAgent    = 'a'
	PrefixPayload  = 'b'
	PrefixChain    = 'c'
	PrefixDerived  = 'd'
	PrefixEvent    = 'e'
	PrefixFloor    = 'f'
	PrefixGarbage  = 'g'
	PrefixResource = 'h'
	PrefixInbox    = 'i'
	PrefixJournal  = 'j'
	PrefixDue      = 'k'
	PrefixLease    = 'l'
	prefixMeta     = 'm'
	PrefixTally    = 'n'
	PrefixHeld     = 'o'
	PrefixPart     = 'p'
	PrefixQueue    = 'q'
	PrefixPolicy   = 'r'
	PrefixSegment  = 's'
	PrefixTomb     = 't'
	PrefixUpload   = 'u'
	PrefixSession  = 'v'
	PrefixWaiter   = 'w'
	PrefixTxn      = 'x'
	PrefixStaged   = 'y'
	PrefixOpen     = 'z'
	PrefixCut      = 'C'
	PrefixErasure  = 'E'
	PrefixGrave    = 'G'
	PrefixMetric   = 'M'
	PrefixPast     = 'P'
	PrefixSignal   = 'S'
	PrefixUsage    = 'U'
	PrefixPurge    = 'V'
)

// AccessKey is the key of the record of package access. It outlives [Tx.Wipe].
func AccessKey() []byte { return append([]byte{prefixMeta}, "access"...) }

// AgentKey is the key of an agent in the family of prefix a, g or t.
func AgentKey(dst []byte, prefix byte, id hawser.AgentID) []byte {
	dst = append(append(dst, prefix), id.Namespace...)
	return append(append(dst, 0), id.Name...)
}

// SplitAgentKey is the reverse of [AgentKey].
func SplitAgentKey(key []byte) (hawser.AgentID, bool) {
	for i, c := range key {
		if c == 0 && i > 0 {
			return hawser.AgentID{Namespace: string(key[1:i]), Name: string(key[i+1:])}, true
		}
	}
	return hawser.AgentID{}, false
}

// VersionKey is the key of the record of a number. The newest sorts first.
func VersionKey(dst []byte, id hawser.AgentID, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(AgentKey(dst, PrefixChain, id), 0), ^number)
}

// NumberOf returns the number of a [VersionKey].
func NumberOf(key []byte) uint64 { return ^binary.BigEndian.Uint64(key[len(key)-8:]) }

// KeyAfter is the first key after all that start with prefix.
func KeyAfter(prefix []byte) []byte {
	upper := append([]byte{}, prefix...)
	for i := len(upper) - 1; i >= 0; i-- {
		if upper[i]++; upper[i] != 0 {
			return upper[:i+1]
		}
	}
	return upper // no family starts with 0xff
}

// SplitRef takes ns 0 name 0 number off key.
func SplitRef(key []byte) (ref hawser.VersionRef, rest []byte, ok bool) {
	namespace, key, ok := bytes.Cut(key, []byte{0})
	if !ok {
		return ref, nil, false
	}
	name, key, ok := bytes.Cut(key, []byte{0})
	if !ok || len(key) < 8 {
		return ref, nil, false
	}
	id := hawser.AgentID{Namespace: string(namespace), Name: string(name)}
	return hawser.VersionRef{Agent: id, Number: binary.BigEndian.Uint64(key)}, key[8:], true
}

// MaxKeyPart is the longest part of a name. The rules that keep keys in order are frozen, unlike the limits of
// package hawser: replicas of different versions must agree on what they refuse.
const MaxKeyPart = 4096

// ValidAgent reports whether both parts of a name can be in a key.
func ValidAgent(id hawser.AgentID) bool { return ValidPart(id.Namespace) && ValidPart(id.Name) }

// ValidPart reports whether a part of a name can be in a key.
func ValidPart(s string) bool {
	if s == "" || len(s) > MaxKeyPart {
		return false
	}
	for i := range len(s) {
		if s[i] < 0x20 {
			return false
		}
	}
	return true
}

// JoinerLevel is the level of a name. One with a zero-width joiner or non-joiner counts as a
// newer field of the commands by which it comes into the state: older members would apply
// them in the same way, but refuse every call for such an agent.
func JoinerLevel(name hawser.AgentID) uint32 {
	if strings.ContainsAny(name.Name, "\u200c\u200d") {
		return Level2
	}
	return 0
}
