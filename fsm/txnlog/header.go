// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// These values are frozen at [table.Level7].
const (
	defaultLogKeep  = int64(7 * 24 * time.Hour)
	minLogKeep      = int64(time.Minute)
	defaultLogBytes = 1 << 30
)

// Header holds the settings and counters of a namespace's log.
type Header struct {
	table.Row
	Namespace string
	// Keep, in nanoseconds, and MaxBytes are the settings.
	Keep     int64
	MaxBytes uint64
	// Since is the time from which the log has every decision, or 0 if it has never had an entry.
	Since int64
	// Evicted is the time of the newest decision that was removed because of MaxBytes, or 0.
	Evicted int64

	// The remaining fields are derived from the items.

	Entries, Rollbacks    uint64
	Bytes, ProtectedBytes uint64
	// oldest and oldestUnprotected are lower bounds on the times of the items. Scans start there, and
	// so skip the engine's tombstones.
	oldest, oldestUnprotected int64
}

var headers = table.Family[string, *Header]{Prefix: table.PrefixTxnLogHeader, What: "transaction log of namespace", New: newHeader, Cached: true}

func newHeader(namespace string) *Header {
	return &Header{Namespace: namespace, Keep: defaultLogKeep, MaxBytes: defaultLogBytes, oldest: math.MaxInt64, oldestUnprotected: math.MaxInt64}
}

// Fields implements [table.Record].
func (h *Header) Fields(f *table.Fields) {
	f.Format()
	f.Int63(&h.Keep, &h.Since, &h.Evicted, &h.oldest, &h.oldestUnprotected)
	f.Uint(&h.MaxBytes, &h.Entries, &h.Rollbacks, &h.Bytes, &h.ProtectedBytes)
	f.Check(h.ProtectedBytes <= h.Bytes)
}

// AppendKey implements [table.Keyed].
func (h *Header) AppendKey(dst []byte) []byte {
	return append(append(dst, table.PrefixTxnLogHeader), h.Namespace...)
}

// Exists implements [table.Keyed]. A header is never removed, because it records the log's reach.
func (h *Header) Exists() bool { return true }

// IsFull reports whether the log has no capacity for further protected entries.
func (h *Header) IsFull() bool { return h.ProtectedBytes >= h.MaxBytes }

// Status describes the log at the given cluster time.
func (h *Header) Status(now int64) hawser.TxnLogStatus {
	s := hawser.TxnLogStatus{
		Namespace: h.Namespace,
		Keep:      time.Duration(h.Keep), MaxBytes: h.MaxBytes,
		Entries: h.Entries, Bytes: h.Bytes, ProtectedBytes: h.ProtectedBytes,
		Shortened: h.Evicted != 0 && now-h.Evicted < h.Keep,
		Full:      h.IsFull(),
	}
	if h.Since != 0 {
		s.Since = table.Unix(h.Since)
	}
	return s
}

// Configure changes the settings of a namespace's log. A field that is 0 leaves its setting unchanged.
type Configure struct {
	Namespace string
	// Keep is in nanoseconds.
	Keep     int64
	MaxBytes uint64
}

// Fields implements [table.Record].
func (c *Configure) Fields(f *table.Fields) {
	f.String(&c.Namespace)
	f.Int(&c.Keep)
	f.Uint(&c.MaxBytes)
}

// Note implements [audit.Noted].
func (c *Configure) Note() *audit.Note {
	keep, size := "unchanged", "unchanged"
	if c.Keep != 0 {
		keep = FormatKeep(c.Keep)
	}
	if c.MaxBytes != 0 {
		size = fmt.Sprintf("%d bytes", c.MaxBytes)
	}
	return &audit.Note{Action: "set transaction log", Subject: hawser.AgentID{Namespace: c.Namespace}, Detail: "keep: " + keep + ", max size: " + size}
}

// Apply stores the settings. The leader then proposes [Trim] if the log exceeds them.
func (c *Configure) Apply(tx *table.Tx) (table.Result, error) {
	const op = "set transaction log"
	switch {
	case !table.ValidPart(c.Namespace):
		return tx.Refuse(table.Invalid(op, "invalid namespace"))
	case c.Keep != 0 && c.Keep < minLogKeep:
		return tx.Refuse(table.Invalid(op, "the log must keep decisions for at least a minute"))
	}
	l, err := Open(tx, c.Namespace)
	if err != nil {
		return table.Result{}, err
	}
	tx.Revise()
	l.Keep = cmp.Or(c.Keep, l.Keep)
	l.MaxBytes = cmp.Or(c.MaxBytes, l.MaxBytes)
	l.Changed = true
	return tx.Result(), nil
}

// FormatKeep returns a retention time, given in nanoseconds, as text.
func FormatKeep(keep int64) string {
	const day = int64(24 * time.Hour)
	if keep > day && keep%day == 0 {
		return fmt.Sprintf("%d days", keep/day)
	}
	return time.Duration(keep).String()
}
