// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// record is the stored summary of a stream. Times are machine time in Unix nanoseconds.
type record struct {
	table.Row
	id hawser.AgentID
	// begun is one less than the number of the stream's first event, or 0 if the stream does not
	// exist. The events that are still stored have the numbers in (expired, last].
	begun, expired, last uint64
	// bytes is the size that the stored events add to the namespace's usage.
	bytes uint64
	// ttl is the lifetime of each event. due is the stream's time in the expiry index, or 0.
	ttl, due int64
	// isClosed is set if a writer has ended the stream.
	isClosed bool
	// rerunOf is the number of a finished version after which a new owner has streamed, or 0. That
	// version does not end the stream.
	rerunOf uint64
	// turns counts the stream's turns; a turn is a stretch of output without a step name. If the
	// last turn is still open, turnAttempt names the attempt that writes it, and turnEpoch is the
	// agent's epoch when it began.
	turns, turnEpoch uint64
	turnAttempt      string
	// window is the start time of the current one-second interval of the rate limit, and appends
	// counts the appends in that interval.
	window  int64
	appends uint64
	// writers lists the clients that most recently appended to the stream, oldest first. All of
	// them did so while the agent's claim epoch was writersEpoch.
	writers      []writer
	writersEpoch uint64
}

// writer holds the ID of a client that appends to a stream, and the sequence number of its newest
// append.
type writer struct {
	id       [16]byte
	sequence uint64
}

var records = table.Family[hawser.AgentID, *record]{
	Prefix: table.PrefixStream, What: "stream of", New: func(id hawser.AgentID) *record { return &record{id: id} }, Cached: true,
}

// AppendKey implements [table.Keyed].
func (s *record) AppendKey(dst []byte) []byte {
	return table.AgentKey(append(dst, table.PrefixStream), 'r', s.id)
}

// Exists implements [table.Keyed].
func (s *record) Exists() bool { return s.begun != 0 }

// Fields implements [table.Record].
func (s *record) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&s.begun, &s.expired, &s.last, &s.bytes, &s.turns, &s.turnEpoch, &s.appends, &s.writersEpoch, &s.rerunOf)
	f.Int63(&s.ttl, &s.due, &s.window)
	f.Bool(&s.isClosed)
	f.String(&s.turnAttempt)
	for i := range table.Items(f, len(writer{}.id)+1, &s.writers) {
		f.Raw(s.writers[i].id[:])
		f.Uint(&s.writers[i].sequence)
	}
	f.Check(s.begun != 0 && s.begun <= s.expired && s.expired <= s.last)
}

// dataKey returns the common prefix of the keys under which the stream's events and step records
// are stored.
func (s *record) dataKey() []byte {
	key := append(make([]byte, 0, len(s.id.Namespace)+len(s.id.Name)+32), table.PrefixStream)
	return binary.BigEndian.AppendUint64(append(table.AgentKey(key, 'e', s.id), 0), s.begun)
}

func (s *record) batchKey(last uint64) []byte {
	return binary.BigEndian.AppendUint64(append(s.dataKey(), 'b'), last)
}

func (s *record) stepKey(step string) []byte { return append(append(s.dataKey(), 's'), step...) }

func duePrefix() []byte { return []byte{table.PrefixStream, 'x'} }

func dueKey(due int64, id hawser.AgentID) []byte {
	key := binary.BigEndian.AppendUint64(duePrefix(), uint64(due))
	return append(append(append(key, id.Namespace...), 0), id.Name...)
}

// schedule sets the time at which the stream is next checked for expired events, and updates the
// expiry index. The time 0 removes the stream from that index.
func (s *record) schedule(tx *table.Tx, due int64) {
	if s.due != 0 {
		tx.Delete(dueKey(s.due, s.id))
	}
	if s.due, s.Changed = due, true; due != 0 {
		tx.Set(dueKey(due, s.id))
	}
}

// resize sets the size of the stream, and updates the usage of its namespace.
func (s *record) resize(tx *table.Tx, bytes uint64) error {
	u, err := table.StreamUsages.Get(tx, s.id.Namespace)
	if err != nil {
		return err
	}
	u.Bytes, u.Changed = u.Bytes-s.bytes+bytes, true
	s.bytes, s.Changed = bytes, true
	return nil
}

// batch holds the events that one command has added to a stream.
type batch struct {
	time int64
	runs []run
}

// run is a group of stream events that are stored together: one reset event, one commit event, or
// consecutive output chunks of one step.
type run struct {
	kind    hawser.StreamEventType
	step    string
	version uint64
	values  []json.RawMessage
}

// events returns the number of events in r.
func (r *run) events() uint64 { return uint64(max(len(r.values), 1)) }

// Fields implements [table.Record].
func (b *batch) Fields(f *table.Fields) {
	f.Format()
	f.Int63(&b.time)
	for i := range table.Items(f, 4, &b.runs) {
		r := &b.runs[i]
		f.Byte((*byte)(&r.kind))
		f.String(&r.step)
		f.Uint(&r.version)
		valuesFields(f, &r.values)
	}
}

func valuesFields(f *table.Fields, values *[]json.RawMessage) {
	for i := range table.Items(f, 1, values) {
		f.Bytes((*[]byte)(&(*values)[i]))
	}
}

// store writes the given groups of events as one stored batch, and returns the encoded batch. s.last
// must already be the number of the last of these events.
func (s *record) store(tx *table.Tx, runs []run) ([]byte, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	key, value := s.batchKey(s.last), table.Encode(nil, &batch{tx.State.Time, runs})
	tx.PutListed(key, value)
	if due := tx.State.Time + s.ttl; s.due == 0 || due < s.due {
		s.schedule(tx, due)
	}
	return value, s.resize(tx, s.bytes+uint64(len(key)+len(value)))
}

// scan calls yield with each batch that has events after the given number, until yield returns
// false. last is the number of the batch's last event, and size is its stored size.
func (s *record) scan(tx *table.Tx, after uint64, yield func(b *batch, last, size uint64) bool) error {
	return tx.Scan(s.batchKey(after+1), s.batchKey(s.last+1), func(key, value []byte) (bool, error) {
		b, err := table.Parse[batch](slices.Clone(value))
		if err != nil {
			return false, table.Damaged("stream of "+s.id.String(), err)
		}
		return yield(b, binary.BigEndian.Uint64(key[len(key)-8:]), uint64(len(key)+len(value))), nil
	})
}

// stepRecord is the stored state of a named step that has written output chunks to a stream.
type stepRecord struct {
	attempt string
	// last is the number of the step's newest chunk. The record expires with that chunk.
	last uint64
}

// Fields implements [table.Record].
func (r *stepRecord) Fields(f *table.Fields) {
	f.Format()
	f.String(&r.attempt)
	f.Uint(&r.last)
}

// step returns the stored record of the stream's step with the given name. The record is zero if
// the step has no output chunks.
func (s *record) step(tx *table.Tx, name string) (r stepRecord, err error) {
	value, err := tx.Get(s.stepKey(name))
	if err != nil || value == nil {
		return r, err
	}
	if err := table.Decode(value, &r); err != nil {
		return r, table.Damaged("stream of "+s.id.String(), err)
	}
	return r, nil
}

// floor holds the highest event number that any erased stream has used. New streams start above it.
type floor struct{ number uint64 }

// Fields implements [table.Record].
func (r *floor) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&r.number)
}

func floorKey() []byte { return []byte{table.PrefixStream, 'f'} }

func readFloor(tx *table.Tx) (r floor, err error) {
	value, err := tx.Get(floorKey())
	if err == nil && value != nil && table.Decode(value, &r) != nil {
		err = table.Damaged("floor of streams", table.ErrMalformed)
	}
	return r, err
}

// create sets the number after which a new stream's events start. It does nothing if the stream
// exists.
func (s *record) create(tx *table.Tx) error {
	if s.Exists() {
		return nil
	}
	used, err := readFloor(tx)
	s.begun = max(uint64(tx.State.Time), used.number+1)
	s.expired, s.last = s.begun, s.begun
	return err
}

// Erase removes the stream of an agent, if it has one.
func Erase(tx *table.Tx, a *table.Agent) error {
	if tx.State.Level < table.Level4 {
		return nil
	}
	s, err := records.Get(tx, a.ID)
	if err != nil || !s.Exists() {
		return err
	}
	used, err := readFloor(tx)
	if err != nil {
		return err
	}
	tx.Put(floorKey(), table.Encode(nil, &floor{max(used.number, s.last)}))
	if s.bytes != 0 {
		tx.DropRange(s.dataKey(), table.KeyAfter(s.dataKey()))
	}
	if a.Streaming {
		a.Streaming, a.Changed = false, true
	}
	s.schedule(tx, 0)
	err = s.resize(tx, 0)
	*s = record{Row: s.Row, id: s.id}
	return err
}
