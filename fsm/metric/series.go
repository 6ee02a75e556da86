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

// Set holds the metrics that an agent measured at one time.
type Set struct {
	// Odd is set if the leader found these metric values anomalous.
	Odd    bool
	Values map[string]float64
}

// minValue is the minimum encoded size of a value with its name.
const minValue = 9

// Fields implements [table.Record]. It encodes the metric values in order of their names.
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

// Series summarizes the metric sets that an agent has reported. Times are machine time in Unix
// nanoseconds.
type Series struct {
	// Count is the number of metric reports that the agent has made since the time in the field
	// Begun. It is 0 if the agent has made none.
	Count uint64
	Begun int64
	// Odd is the number of anomalous metric sets in the latest burst of anomalies, which lasted
	// from OddSince to OddAt. A burst ends after an hour without an anomaly. Why explains the
	// latest anomaly. Worst explains the strongest anomaly, and worstScore is its score.
	Odd             uint64
	OddSince, OddAt int64
	Why, Worst      string
	worstScore      uint64
	// used is the time at which the agent last reported metrics, as recorded in the eviction index.
	// bytes is the size that the agent's metric sets add to the namespace's total.
	used  int64
	bytes uint64
}

// Fields implements [table.Record].
func (s *Series) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&s.Count, &s.Odd, &s.worstScore, &s.bytes)
	f.Int(&s.Begun, &s.OddSince, &s.OddAt, &s.used)
	f.String(&s.Why, &s.Worst)
}

// IsAnomalous reports whether any of the agent's metric sets was anomalous in the hour before now.
func (s *Series) IsAnomalous(now int64) bool { return s.Odd > 0 && now-s.OddAt < hour }

// total is the total size of the metric sets in a namespace.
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

// setKey returns the key of an agent's metric set with the given number. The keys form a ring, so
// numbers that are equal modulo the per-agent limit share a key.
func setKey(id hawser.AgentID, number uint64) []byte {
	return binary.BigEndian.AppendUint32(setPrefix(id), uint32(number%maxSetsPerAgent))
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

// Of returns the summary of the metrics that an agent has reported.
func Of(tx *table.Tx, id hawser.AgentID) (s Series, err error) {
	err = read(tx, seriesKey(id), &s)
	return s, err
}

// Sets returns the stored metric sets of an agent, oldest first.
func Sets(view *table.Tx, id hawser.AgentID) (sets []Set, err error) {
	s, err := Of(view, id)
	if err != nil {
		return nil, err
	}
	err = view.Scan(setPrefix(id), table.KeyAfter(setPrefix(id)), func(_, value []byte) (bool, error) {
		sets = append(sets, Set{})
		return true, decode(value, &sets[len(sets)-1])
	})
	oldest := min(int(s.Count%maxSetsPerAgent), len(sets))
	return slices.Concat(sets[oldest:], sets[:oldest]), err
}

// AnomalousAgents returns up to limit agents under prefix for which [Series.IsAnomalous] is true, in name
// order. It scans the names in (after, last]; an empty last means no bound.
func AnomalousAgents(view *table.Tx, namespace, prefix, after, last string, limit int, now int64) (names []string, err error) {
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
			if s.IsAnomalous(now) {
				names = append(names, id.Name)
			}
			return true, err
		})
	})
	return names, err
}
