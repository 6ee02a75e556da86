// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"

	"github.com/hawserdb/hawser"
)

// Fill describes how much of a limit one subject uses.
type Fill struct {
	// Limit names the limit. Metrics and the manual use the name, so it is stable.
	Limit string
	// Subject is zero for the cluster, and has no name for a namespace.
	Subject hawser.AgentID
	// Identity is set if the limit applies to each identity.
	Identity  string
	Used, Max uint64
}

// Ratio returns the used share of the limit.
func (f Fill) Ratio() float64 { return float64(f.Used) / float64(f.Max) }

// Gauge measures the limits that the rows of one table can reach.
type Gauge struct {
	// Prefix begins the keys of the table. If it is nil, Read is called once, without a row.
	Prefix []byte
	// Parts is the number of zero-separated parts after Prefix in the keys of the rows to measure: 1
	// for a namespace, and 2 for an agent. Other rows are skipped. With 0, all rows are measured,
	// and have no subject.
	Parts int
	// Read measures one row.
	Read func(tx *Tx, subject hawser.AgentID, value []byte, report func(Fill)) error
}

// RowGauge returns a Gauge that decodes each row, and passes it to read.
func RowGauge[T any, P interface {
	*T
	Record
}](prefix []byte, parts int, read func(subject hawser.AgentID, row P, report func(Fill)),
) Gauge {
	return Gauge{Prefix: prefix, Parts: parts, Read: func(_ *Tx, subject hawser.AgentID, value []byte, report func(Fill)) error {
		row, err := Parse[T, P](value)
		if err != nil {
			return DamagedKey("counters", subject, 0)
		}
		read(subject, row, report)
		return nil
	}}
}

// Scan visits up to limit rows in a view, starting at the key from, or at the first row if from is
// nil. It returns the key at which to continue, or nil at the end of the table.
func (g Gauge) Scan(tx *Tx, from []byte, limit int, report func(Fill)) (next []byte, err error) {
	if g.Prefix == nil {
		return nil, g.Read(tx, hawser.AgentID{}, nil, report)
	}
	if from == nil {
		from = g.Prefix
	}
	it, err := tx.Source.Iter(from, KeyAfter(g.Prefix))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for more := it.Next(); more; limit-- {
		key := it.Key()
		if limit == 0 {
			return bytes.Clone(key), nil
		}
		parts := g.split(key)
		if len(parts) > g.Parts { // skip all rows below the subject, such as the messages of an inbox
			more = it.Seek(KeyAfter(key[:len(key)-len(parts[g.Parts])]))
			continue
		}
		if len(parts) == g.Parts {
			if err := g.Read(tx, subjectOf(parts), it.Value(), report); err != nil {
				return nil, err
			}
		}
		more = it.Next()
	}
	return nil, nil
}

// split returns up to g.Parts parts of a key, followed by the rest of a longer key.
func (g Gauge) split(key []byte) [][]byte {
	if g.Parts == 0 {
		return nil
	}
	return bytes.SplitN(key[len(g.Prefix):], []byte{0}, g.Parts+1)
}

func subjectOf(parts [][]byte) (id hawser.AgentID) {
	if len(parts) > 0 {
		id.Namespace = string(parts[0])
	}
	if len(parts) > 1 {
		id.Name = string(parts[1])
	}
	return id
}
