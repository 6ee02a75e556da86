// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level2] and must not change.
const (
	defaultAge   = 90 * 24 * time.Hour
	defaultBytes = 64 << 20
	// minBytes is the smallest allowed size of the audit log. It is large enough for the longest
	// entries.
	minBytes = 1 << 20
	// maxTrimmed limits the old entries that one write removes from each of the audit log's queues.
	maxTrimmed = 64
	// overhead is the approximate size of an entry in addition to its value.
	overhead = 32
	// nodeBytes and agentBytes limit the size of the cluster history: nodeBytes for events about
	// nodes, and agentBytes for events about agents.
	nodeBytes, agentBytes = 8 << 20, 32 << 20
)

// These constants identify the queues. The first two queues hold audit entries, and the other two
// hold the cluster history.
const (
	changeQueue = iota
	secondaryQueue
	nodeQueue
	agentQueue
	queueCount
)

// Settings configures the audit log.
type Settings struct {
	// MaxAge is the age at which audit entries and cluster history events expire. MaxBytes limits
	// the total size of the audit entries.
	MaxAge   time.Duration
	MaxBytes uint64
	// Reads makes the nodes also add an audit entry when a client restores a state.
	Reads bool
}

// Fields implements [table.Record].
func (s *Settings) Fields(f *table.Fields) {
	f.Int63((*int64)(&s.MaxAge))
	f.Uint(&s.MaxBytes)
	f.Bool(&s.Reads)
}

// entryQueue is a queue that holds the entries numbered [first, next).
type entryQueue struct{ first, next, bytes uint64 }

// metadata is the stored metadata of the audit log.
type metadata struct {
	Settings
	// sequence is the sequence number of the newest audit entry or cluster history event.
	sequence uint64
	queues   [queueCount]entryQueue
}

// Fields implements [table.Record].
func (b *metadata) Fields(f *table.Fields) {
	f.Format()
	b.Settings.Fields(f)
	f.Uint(&b.sequence)
	fields := func(queues []entryQueue) {
		for i := range queues {
			s := &queues[i]
			f.Uint(&s.first, &s.next, &s.bytes)
			f.Check(s.first <= s.next)
		}
	}
	fields(b.queues[:nodeQueue])
	hasMoments := func() bool { return b.queues[nodeQueue].next+b.queues[agentQueue].next > 0 }
	if f.More(hasMoments()) {
		fields(b.queues[nodeQueue:])
		f.Check(hasMoments())
	}
}

// capacity returns the size limit of a queue.
func (b *metadata) capacity(queue int) uint64 {
	return [...]uint64{changeQueue: b.MaxBytes / 2, secondaryQueue: b.MaxBytes / 2, nodeQueue: nodeBytes, agentQueue: agentBytes}[queue]
}

func metadataKey() []byte { return []byte("mtrail") }

func entryKey(queue int, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(metadataKey(), byte(queue)), number)
}

// getter returns the value stored under key, or nil if there is none.
type getter func(key []byte) ([]byte, error)

func (r getter) metadata() (*metadata, error) {
	value, err := r(metadataKey())
	if err != nil {
		return nil, err
	}
	if value == nil {
		return &metadata{MaxAge: defaultAge, MaxBytes: defaultBytes}, nil
	}
	b, err := table.Parse[metadata](value)
	if err != nil {
		err = table.Damaged("audit trail", err)
	}
	return b, err
}

// header is the common header of audit entries and cluster history events.
type header struct {
	// Sequence orders the audit entries and cluster history events, starting at 1. Removed records
	// leave gaps.
	Sequence uint64
	// Time is the cluster time in Unix nanoseconds, and Revision is the revision after the event.
	Time     int64
	Revision uint64
}

func (s *header) fields(f *table.Fields) {
	f.Format()
	f.Uint(&s.Sequence)
	f.Int63(&s.Time)
	f.Uint(&s.Revision)
}

// valueAndHeader returns the encoded record with the given number in one of the log's queues, and
// its decoded header. The record must exist.
func (r getter) valueAndHeader(queue int, number uint64) (value []byte, s header, err error) {
	if value, err = r(entryKey(queue, number)); err != nil {
		return nil, s, err
	}
	f := table.Decoder(value)
	if s.fields(&f); f.Bad() {
		err = table.Damaged(fmt.Sprintf("entry %d of queue %d of the audit trail", number, queue), table.ErrMalformed)
	}
	return value, s, err
}

// add appends an audit entry or a cluster history event to one of the log's queues, and returns its
// number in that queue.
func (b *metadata) add(tx *table.Tx, queue int, r table.Record) (number uint64) {
	value := table.Encode(nil, r)
	s := &b.queues[queue]
	number = s.next
	tx.Put(entryKey(queue, number), value)
	s.next++
	s.bytes += uint64(len(value)) + overhead
	return number
}

// next assigns the next sequence number, and returns a header for a new audit entry or cluster
// history event.
func (b *metadata) next(tx *table.Tx) header {
	b.sequence++
	return header{b.sequence, tx.State.Time, tx.State.Revision}
}

// Add stores an audit entry with a command's note and its result. It skips a retry, because the
// first attempt already has an entry.
func Add(tx *table.Tx, n *Note, res *table.Result) error {
	if res.Repeated {
		return nil
	}
	e := Entry{Note: *n, Number: res.Number}
	if e.Code = hawser.CodeOf(res.Err); e.Code != hawser.CodeOK {
		e.Aside = true
	}
	if removed := removedBy(res, n.Subject); removed != nil {
		e.Versions = removed
	}
	return write(tx, &e)
}

// removedBy returns the individual versions of an agent that a command removed.
func removedBy(res *table.Result, agent hawser.AgentID) (removed []Range) {
	for _, e := range res.Events {
		if e.Kind == hawser.EventVersionPruned && e.Name == agent {
			removed = append(removed, Range{e.Number, e.Last})
		}
	}
	return removed
}

// write adds entries to the audit log, and removes old entries.
func write(tx *table.Tx, entries ...*Entry) error {
	from := getter(tx.Get)
	b, err := from.metadata()
	if err != nil {
		return err
	}
	for _, e := range entries {
		queue := changeQueue
		if e.Aside {
			queue = secondaryQueue
		}
		e.header = b.next(tx)
		b.add(tx, queue, e)
	}
	if _, err := b.trim(tx, maxTrimmed); err != nil {
		return err
	}
	tx.Put(metadataKey(), table.Encode(nil, b))
	return nil
}

// trim removes expired entries, and the oldest entries of any queue that exceeds its capacity. It
// removes at most limit entries per queue, and reports whether more remain to be removed.
func (b *metadata) trim(tx *table.Tx, limit int) (more bool, err error) {
	from := getter(tx.Get)
	for i := range b.queues {
		s := &b.queues[i]
		for n := 0; s.first < s.next; n++ {
			value, at, err := from.valueAndHeader(i, s.first)
			if err != nil {
				return false, err
			}
			if s.bytes <= b.capacity(i) && !b.expired(at, tx.State.Time) {
				break
			}
			if n == limit {
				more = true
				break
			}
			if i == agentQueue {
				if err := closePeriod(tx, s.first, value); err != nil {
					return false, err
				}
			}
			tx.Drop(entryKey(i, s.first))
			s.first++
			s.bytes -= min(uint64(len(value))+overhead, s.bytes)
		}
	}
	return more, nil
}

// expired reports whether the audit entry or cluster history event with header s is older than
// MaxAge.
func (b *metadata) expired(s header, now int64) bool { return now-s.Time > int64(b.MaxAge) }
