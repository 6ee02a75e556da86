// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package metric

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Set is what an agent has measured at one time.
type Set struct {
	// Odd is the leader's verdict.
	Odd    bool
	Values map[string]float64
}

// minValue is the fewest bytes that a value takes with its name.
const minValue = 9

// Fields implements [table.Record]. The values stand in ascending order of their names.
func (s *Set) Fields(f *table.Fields) {
	f.Format()
	f.Bool(&s.Odd)
	names := slices.Sorted(maps.Keys(s.Values))
	for i := range table.Items(f, minValue, &names) {
		f.String(&names[i])
		f.Check(i == 0 || names[i-1] < names[i])
		bits := math.Float64bits(s.Values[names[i]])
		if f.Fixed64(&bits); f.Decoding() {
			if s.Values == nil {
				s.Values = map[string]float64{}
			}
			s.Values[names[i]] = math.Float64frombits(bits)
		}
	}
}

// Series is what is known of the sets of an agent. Times are unix nanoseconds of machine time.
type Series struct {
	// Count counts all sets since Begun, 0 for an agent without sets.
	Count uint64
	Begun int64
	// Odd counts the odd sets from OddSince to OddAt, between which there was never an hour
	// without one. Why says what made the last one odd, and Worst the oddest one, whose [Observe.Far] was far.
	Odd             uint64
	OddSince, OddAt int64
	Why, Worst      string
	far             uint64
	// used is the time under which the agent is listed, bytes its part of the namespace's count.
	used  int64
	bytes uint64
}

// Fields implements [table.Record].
func (s *Series) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&s.Count, &s.Odd, &s.far, &s.bytes)
	f.Int(&s.Begun, &s.OddSince, &s.OddAt, &s.used)
	f.String(&s.Why, &s.Worst)
}

// IsOdd reports whether a set was odd within the hour before a time.
func (s *Series) IsOdd(now int64) bool { return s.Odd > 0 && now-s.OddAt < hour }

// total is what the sets of a namespace take.
type total struct{ bytes uint64 }

// Fields implements [table.Record].
func (t *total) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&t.bytes)
}

func totalKey(namespace string) []byte { return append([]byte{table.PrefixMetric}, namespace...) }

func seriesKey(id hawser.AgentID) []byte { return table.AgentKey(nil, table.PrefixMetric, id) }

func usedPrefix(namespace string) []byte { return append(totalKey(namespace), 1) }

func usedKey(id hawser.AgentID, used int64) []byte {
	return append(binary.BigEndian.AppendUint64(usedPrefix(id.Namespace), uint64(used)), id.Name...)
}

func setPrefix(id hawser.AgentID) []byte {
	return append(append(append(totalKey(id.Namespace), 2), id.Name...), 0)
}

// setKey is the key of the set with a number. Numbers that are kept apart share a place.
func setKey(id hawser.AgentID, number uint64) []byte {
	return binary.BigEndian.AppendUint32(setPrefix(id), uint32(number%kept))
}

// read reads a record, which stays zero if there is none.
func read(tx *table.Tx, key []byte, r table.Record) error {
	value, err := tx.Get(key)
	if err != nil || value == nil {
		return err
	}
	return decode(value, r)
}

func decode(value []byte, r table.Record) error {
	if err := table.Decode(value, r); err != nil {
		return table.Damaged("metrics", err)
	}
	return nil
}

// Of returns the series of an agent.
func Of(tx *table.Tx, id hawser.AgentID) (s Series, err error) {
	err = read(tx, seriesKey(id), &s)
	return s, err
}

// Sets returns the sets that a view has of an agent, the oldest first.
func Sets(view *table.Tx, id hawser.AgentID) (sets []Set, err error) {
	s, err := Of(view, id)
	if err != nil {
		return nil, err
	}
	err = view.Scan(setPrefix(id), table.KeyAfter(setPrefix(id)), func(_, value []byte) (bool, error) {
		sets = append(sets, Set{})
		return true, decode(value, &sets[len(sets)-1])
	})
	oldest := min(int(s.Count%kept), len(sets))
	return slices.Concat(sets[oldest:], sets[:oldest]), err
}

// OddAgents returns the agents below a prefix of which [Series.IsOdd] holds, limit at most, in the
// order of their names. It looks from after one name up to another, "" for no end.
func OddAgents(view *table.Tx, namespace, prefix, after, last string, limit int, now int64) (names []string, err error) {
	selection, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, err
	}
	key := func(name string) []byte { return seriesKey(hawser.AgentID{Namespace: namespace, Name: name}) }
	err = selection.Each(after, key, func(lower, upper []byte) error {
		return view.Scan(lower, upper, func(key, value []byte) (bool, error) {
			id, _ := table.SplitAgentKey(key)
			if len(names) == limit || last != "" && id.Name > last {
				return false, nil
			}
			var s Series
			err := decode(value, &s)
			if s.IsOdd(now) {
				names = append(names, id.Name)
			}
			return true, err
		})
	})
	return names, err
}
