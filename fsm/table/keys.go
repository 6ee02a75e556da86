// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/hawserdb/hawser"
)

// Key prefixes. Keys sort as bytes. Names contain no control characters, so a zero byte terminates
// a name and keeps an agent's keys together:
//
//	a ns 0 name              agent with a live version
//	b ns 0 txn 0 index       a transaction's payload for a participant
//	c ns 0 name 0 ^number    version record, newest first
//	d ns 0 name 0 number ns 0 name 0 number
//	                         the second version was derived from the first
//	e revision               events of a revision and of earlier ones in its entry
//	f ns                     floor at which new agents of the namespace start
//	g ns 0 name              agent with deleted versions left to reclaim
//	h kind ns 0 name         resource that is held or waited for
//	i ns                     number at which new inboxes of the namespace start
//	i ns 0 name              counters of an inbox
//	i ns 0 name 0 number     message
//	j                        highest journal number
//	j journal                journal of an agent's effects
//	j journal d since sequence
//	                         finished effect, by the first version that may reflect it
//	j journal e id           effect
//	j journal o sequence     open effect
//	j journal p id 0 digest  the first pieces of a long result
//	j journal r id           result of an effect
//	k time ns 0 txn          transaction, by the time its next action is due
//	l lease                  lease
//	m access|applied|configuration|import|state
//	m limits                 limits of identities and namespaces
//	m trail                  settings and counters of the audit log
//	m trail queue number     audit entry, or moment of the cluster history
//	m trail m                nodes known to the cluster history
//	m trail o what ns 0 name 0 instance
//	                         moment that can still end or be counted again
//	n ns                     counters of a namespace's transactions
//	o lease kind ns 0 name   resource that a lease holds or waits for
//	p upload index           part of an uploaded content
//	q ns 0 name 0 revision   undecided transactions of an agent, in order
//	r                        number of retention policies
//	r ns 0 prefix            retention policy
//	s segment                segment's contents and references; absent for a lone keyframe
//	s segment position       content
//	t ns 0 name              tombstone: agent without a live version
//	u upload                 upload that belongs to no content yet
//	v ns                     number of sessions of a namespace
//	v ns 1 identity          number of sessions that count for an identity instead
//	v ns 0 session           session of a message sender
//	w kind ns 0 name 0 turn  waiters for a resource, in order
//	x ns 0 txn               transaction
//	y ns 0 name              an agent's staged vote
//	z ns 0 name 0 revision   decision that an agent has not acknowledged
//	C ns                     number of cuts of a namespace
//	C ns 0 name              cut
//	G ns 0 name              trash: deleted agents with this name that can be undeleted
//	E segment position       content of a removed version, to be erased
//	I                        transactions of steps; see package step
//	K ns 0 name              the cuts that contain an agent, and what they keep of its inbox
//	K ns 0 name 0 revision number
//	                         message that was pending at the cut with this revision
//	L                        index of tags; see package tag
//	M ns                     size of a namespace's metrics
//	M ns 0 name              counters and anomalies of an agent's metrics
//	M ns 1 time name         agents with metrics, by the time of their last set
//	M ns 2 name 0 slot       set of metrics
//	N, X, Y                  transaction logs; see package txnlog
//	Q                        index of due agents; see package queue
//	R ns                     served prefixes of a namespace
//	S                        alert counters
//	S n|s ns 0 name 0 kind number
//	                         open alert: new, or sent to the webhook
//	T                        output streams; see package stream
//	W ns                     size of a namespace's output streams
//	U ns                     usage of a namespace that has a quota
//	P ns 0 txn               finished transaction that committed
//	P ns 0 0 slot            slot in the list of remembered transactions
//	V                        number of purges
//	V name                   hash of a purged agent's name, which older archives must drop
//	Z offset                 keys that one log entry changed; see [ChangeLog]
//
// Numbers, revisions and times take 8 bytes, and positions and indexes take 4, all big-endian.
// Upload, session and lease IDs take 16 bytes, a kind 1, and a turn 12.
const (
	PrefixAgent     = 'a'
	PrefixPayload   = 'b'
	PrefixChain     = 'c'
	PrefixDerived   = 'd'
	PrefixEvent     = 'e'
	PrefixFloor     = 'f'
	PrefixGarbage   = 'g'
	PrefixResource  = 'h'
	PrefixInbox     = 'i'
	PrefixJournal   = 'j'
	PrefixDue       = 'k'
	PrefixLease     = 'l'
	prefixMeta      = 'm'
	PrefixTally     = 'n'
	PrefixHeld      = 'o'
	PrefixPart      = 'p'
	PrefixQueue     = 'q'
	PrefixPolicy    = 'r'
	PrefixSegment   = 's'
	PrefixTombstone = 't'
	PrefixUpload    = 'u'
	PrefixSession   = 'v'
	PrefixWaiter    = 'w'
	PrefixTxn       = 'x'
	PrefixStaged    = 'y'
	PrefixOpen      = 'z'
	PrefixCut       = 'C'
	PrefixErasure   = 'E'
	PrefixTrash     = 'G'
	PrefixStep      = 'I'
	PrefixKept      = 'K'
	PrefixTag       = 'L'
	PrefixMetric    = 'M'
	PrefixPast      = 'P'
	PrefixDueIndex  = 'Q'
	PrefixServed    = 'R'
	PrefixSignal    = 'S'
	PrefixUsage     = 'U'
	PrefixPurge     = 'V'
	PrefixChanges   = 'Z'

	PrefixStream      = 'T'
	PrefixStreamUsage = 'W'

	PrefixTxnLogHeader = 'N'
	PrefixTxnLog       = 'X'
	PrefixTxnLogIndex  = 'Y'
)

// AccessKey returns the key of the record that holds the tokens and access rules. The record
// survives [Tx.Wipe].
func AccessKey() []byte { return append([]byte{prefixMeta}, "access"...) }

// AgentKey appends an agent's storage key to dst. prefix is the key's first byte, such as
// [PrefixAgent] or [PrefixTombstone].
func AgentKey(dst []byte, prefix byte, id hawser.AgentID) []byte {
	dst = append(append(dst, prefix), id.Namespace...)
	return append(append(dst, 0), id.Name...)
}

// SplitAgentKey is the inverse of [AgentKey].
func SplitAgentKey(key []byte) (hawser.AgentID, bool) {
	for i, c := range key {
		if c == 0 && i > 0 {
			return hawser.AgentID{Namespace: string(key[1:i]), Name: string(key[i+1:])}, true
		}
	}
	return hawser.AgentID{}, false
}

// VersionKey appends to dst the key of a version record. The newest number sorts first.
func VersionKey(dst []byte, id hawser.AgentID, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(AgentKey(dst, PrefixChain, id), 0), ^number)
}

// NumberOf returns the version number in a [VersionKey].
func NumberOf(key []byte) uint64 { return ^binary.BigEndian.Uint64(key[len(key)-8:]) }

// KeyAfter returns the smallest key that is greater than all keys with the given prefix.
func KeyAfter(prefix []byte) []byte {
	upper := append([]byte{}, prefix...)
	for i := len(upper) - 1; i >= 0; i-- {
		if upper[i]++; upper[i] != 0 {
			return upper[:i+1]
		}
	}
	return upper // not reached for real keys, because no prefix starts with 0xff
}

// SplitRef parses a leading "ns 0 name 0 number" from key and returns the rest.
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

// MaxKeyPart is the maximum length of a namespace or a name. Unlike the limits of package hawser,
// the rules for keys are frozen, because replicas of different versions must reject the same names.
const MaxKeyPart = 4096

// ValidAgent reports whether the namespace and name of id can be used in a key.
func ValidAgent(id hawser.AgentID) bool { return ValidPart(id.Namespace) && ValidPart(id.Name) }

// ValidPart reports whether s can be used as a namespace or name in a key.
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

// JoinerLevel returns the feature level that is needed to store a name, or 0 for an ordinary name.
// A name with a zero-width joiner or non-joiner needs a newer level. Older members would store such
// an agent correctly, but would reject every call for it.
func JoinerLevel(name hawser.AgentID) uint32 {
	if strings.ContainsAny(name.Name, "\u200c\u200d") {
		return Level2
	}
	return 0
}
