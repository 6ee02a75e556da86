// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"time"
)

// Summary holds the totals of an archive.
type Summary struct {
	// Agents counts the agents with a live version, and Deleted counts those without.
	Agents, Deleted uint64
	// Versions counts all versions, and BadVersions those that the cluster had marked as bad.
	Versions, BadVersions uint64
	// ContentBytes is the total size of all versions. StoredBytes is the size of the agents'
	// sections in the file.
	ContentBytes, StoredBytes int64
	// Oldest and Newest bound the creation times of the versions, to the millisecond. They are zero
	// if there are no versions.
	Oldest, Newest time.Time
	// Segments and Contents count the items that store the versions' data.
	Segments, Contents uint64
	Policies, Floors   uint64
	// Transactions counts the unfinished transactions, and the committed ones that the cluster
	// still remembered.
	Transactions, Locks, Leases uint64
	// Messages counts the messages in inboxes. WorkBytes is the size of all work items in the file.
	Messages, Sessions, Effects, Cuts uint64
	WorkBytes                         int64
	// Tokens and Rules count the items of [Access].
	Tokens, Rules uint64
	// TxnLogs counts the transaction logs. Decisions and TxnRollbacks count the items in them.
	TxnLogs, Decisions, TxnRollbacks uint64
	// KeptInboxes and KeptMessages count the items of these types.
	KeptInboxes, KeptMessages uint64
	// StepCommits counts the commits of running steps, and their copies in cuts.
	StepCommits uint64

	lateHeader
}

// lateHeader holds the fields of [Header] that the file stores in the summary, because older readers
// skip unknown fields there.
type lateHeader struct {
	continues        [16]byte
	position         Position
	isAccessWithheld bool
}

// numbers maps each tag to its counter in the summary. Tags are stored, so existing tags must never
// change. New tags can be added, because readers skip unknown tags. Zero values are not written.
func (s *Summary) numbers() map[uint64]*uint64 {
	return map[uint64]*uint64{
		1: &s.Agents, 2: &s.Deleted, 3: &s.Versions, 4: &s.BadVersions, 9: &s.Segments, 10: &s.Contents,
		11: &s.Policies, 12: &s.Floors, 13: &s.Transactions, 14: &s.Locks, 15: &s.Leases,
		17: &s.Messages, 18: &s.Sessions, 19: &s.Effects, 20: &s.Cuts, 21: &s.Tokens, 22: &s.Rules,
		28: &s.TxnLogs, 29: &s.TxnRollbacks, 30: &s.Decisions, 31: &s.KeptInboxes, 32: &s.KeptMessages, 33: &s.StepCommits,
	}
}

// These tags identify the summary's fields in the file, for the fields that are not plain counters.
const (
	tagContentBytes = 5
	tagStoredBytes  = 6
	tagOldest       = 7
	tagNewest       = 8
	tagWorkBytes    = 16
	tagContinues    = 23 // the 16-byte cluster ID uses this tag and the next one
	tagOffset       = 25
	tagOffsetTime   = 26
	tagWithheld     = 27
	tagLast         = 33
)

func encodeSummary(s Summary) []byte {
	var dst []byte
	numbers := s.numbers()
	for tag := uint64(1); tag <= tagLast; tag++ {
		var value uint64
		switch tag {
		case tagContentBytes:
			value = uint64(s.ContentBytes)
		case tagStoredBytes:
			value = uint64(s.StoredBytes)
		case tagOldest:
			value = uint64(millis(s.Oldest))
		case tagNewest:
			value = uint64(millis(s.Newest))
		case tagWorkBytes:
			value = uint64(s.WorkBytes)
		case tagContinues, tagContinues + 1:
			value = binary.BigEndian.Uint64(s.continues[8*(tag-tagContinues):])
		case tagOffset:
			value = s.position.Offset
		case tagOffsetTime:
			value = uint64(s.position.Time)
		case tagWithheld:
			if s.isAccessWithheld {
				value = 1
			}
		default:
			value = *numbers[tag]
		}
		if value != 0 {
			dst = appendUvarints(dst, tag, value)
		}
	}
	return appendUvarints(dst, 0, 0)
}

// parseSummary reads pairs of tag and value in ascending order of tags, ended
// by two zeros.
func parseSummary(b []byte, offset int64) (Summary, error) {
	var s Summary
	numbers := s.numbers()
	f := decoder(b)
	for last := uint64(0); ; {
		tag := f.uvarint()
		if tag == 0 {
			break
		}
		f.check(tag > last, "tags are not sorted")
		last = tag
		switch tag {
		case tagContentBytes:
			f.Int63(&s.ContentBytes)
		case tagStoredBytes:
			f.Int63(&s.StoredBytes)
		case tagOldest:
			s.Oldest = f.millis()
		case tagNewest:
			s.Newest = f.millis()
		case tagWorkBytes:
			f.Int63(&s.WorkBytes)
		case tagContinues, tagContinues + 1:
			binary.BigEndian.PutUint64(s.continues[8*(tag-tagContinues):], f.uvarint())
		case tagOffset:
			f.Uint(&s.position.Offset)
		case tagOffsetTime:
			f.Int63(&s.position.Time)
		case tagWithheld:
			s.isAccessWithheld = f.uvarint() != 0
		default:
			value := f.uvarint()
			if field := numbers[tag]; field != nil {
				*field = value
			}
		}
	}
	f.check(f.uvarint() == 0 && f.atEnd(), "trailing bytes")
	if f.Bad() {
		return Summary{}, corruptAt(offset, "invalid summary: %s", f.failure())
	}
	return s, nil
}

// add adds an agent's entry to the totals.
func (s *Summary) add(e *Entry) {
	if e.Live == 0 {
		s.Deleted++
	} else {
		s.Agents++
	}
	s.Versions += e.Versions
	s.ContentBytes += e.ContentBytes
	s.StoredBytes += e.length
	if e.Versions > 0 {
		s.extendTimeRange(e.Oldest, e.Newest)
	}
}

// extendTimeRange extends the summary's time range to include oldest and newest.
func (s *Summary) extendTimeRange(oldest, newest time.Time) {
	if s.Oldest.IsZero() || oldest.Before(s.Oldest) {
		s.Oldest = oldest
	}
	if newest.After(s.Newest) {
		s.Newest = newest
	}
}

// merge adds the counts of o to s.
func (s *Summary) merge(o *Summary) {
	more := o.numbers()
	for tag, n := range s.numbers() {
		*n += *more[tag]
	}
	s.ContentBytes += o.ContentBytes
	s.StoredBytes += o.StoredBytes
	s.WorkBytes += o.WorkBytes
	if !o.Newest.IsZero() {
		s.extendTimeRange(o.Oldest, o.Newest)
	}
}

// addWork counts a work item.
func (s *Summary) addWork(item Item) {
	switch item := item.(type) {
	case *Message:
		s.Messages++
	case *Session:
		s.Sessions++
	case *Effect:
		if !item.Continues {
			s.Effects++
		}
	case *Transaction:
		s.Transactions++
	case *Cut:
		s.Cuts++
	case *KeptInboxes:
		s.KeptInboxes++
	case *KeptMessage:
		s.KeptMessages++
	case *TxnLog:
		s.TxnLogs++
	case *TxnRollback:
		s.TxnRollbacks++
	case *Decision:
		s.Decisions++
	case *StepCommit:
		s.StepCommits++
	}
}

// millis returns unix milliseconds, 0 for the zero time.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// maxMillis is the latest time, in Unix milliseconds, that fits in an int64 of nanoseconds.
const maxMillis = 1<<63/1_000_000 - 1

func (f *fields) millis() time.Time {
	var v int64
	if f.Int63(&v); v == 0 {
		return time.Time{}
	}
	return f.timeFromMillis(v)
}
