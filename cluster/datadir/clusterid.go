// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"time"
)

// ClusterID identifies a cluster. The first 8 bytes are random. The last 8 bytes order IDs by
// creation time: they hold Unix milliseconds or a higher value, and one of their bits records which
// defaults the cluster uses. The zero value means no cluster.
type ClusterID [16]byte

// safeBit marks the ID of a cluster that requires access control by default; see
// [ClusterID.HasSafeDefaults]. The bit is in the last 8 bytes of the ID, which hold a timestamp. No
// timestamp is large enough to set it.
const safeBit = 1 << 63

// HasSafeDefaults reports whether the cluster was bootstrapped by a release that requires access
// control before it serves remote clients. Every node knows the answer from the moment it makes its
// bootstrap promise.
func (c ClusterID) HasSafeDefaults() bool { return c.order()&safeBit != 0 }

// NewClusterID returns a new ID that is greater than floor. If isSafe is set, the ID marks the
// cluster as one that requires access control by default; see [ClusterID.HasSafeDefaults].
func NewClusterID(now time.Time, floor ClusterID, isSafe bool) (ClusterID, error) {
	order := uint64(max(now.UnixMilli(), 1))
	if isSafe {
		order |= safeBit
	}
	if f := floor.order(); f >= order {
		if f == math.MaxUint64 {
			return ClusterID{}, errors.New("cannot create a cluster ID greater than " + floor.String())
		}
		order = f + 1
	}
	var id ClusterID
	_, _ = rand.Read(id[:8]) // never fails
	binary.BigEndian.PutUint64(id[8:], order)
	return id, nil
}

// ClusterIDFromBytes converts b to an ID, and reports whether b is a valid, non-zero ID.
func ClusterIDFromBytes(b []byte) (ClusterID, bool) {
	if len(b) != len(ClusterID{}) {
		return ClusterID{}, false
	}
	id := ClusterID(b)
	return id, !id.IsZero()
}

func (c ClusterID) order() uint64 { return binary.BigEndian.Uint64(c[8:]) }

// Compare orders IDs by creation time, and then by their random part. It returns -1, 0 or 1.
func (c ClusterID) Compare(d ClusterID) int {
	if by := cmp.Compare(c.order(), d.order()); by != 0 {
		return by
	}
	return bytes.Compare(c[:8], d[:8])
}

// IsZero reports whether c is the zero ID.
func (c ClusterID) IsZero() bool { return c == ClusterID{} }

// String returns 32 hex digits.
func (c ClusterID) String() string { return hex.EncodeToString(c[:]) }

// Short returns the first 8 hex digits, which are enough to distinguish clusters in messages.
func (c ClusterID) Short() string { return hex.EncodeToString(c[:4]) }

// MarshalText implements encoding.TextMarshaler.
func (c ClusterID) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *ClusterID) UnmarshalText(text []byte) error {
	var id ClusterID
	if len(text) != 2*len(id) {
		return fmt.Errorf("invalid cluster ID: got %d characters, expected %d", len(text), 2*len(id))
	}
	if _, err := hex.Decode(id[:], text); err != nil {
		return fmt.Errorf("invalid cluster ID: %w", err)
	}
	*c = id
	return nil
}
