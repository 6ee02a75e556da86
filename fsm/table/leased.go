// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/hex"

	"github.com/hawserdb/hawser"
)

// familyLeased is the second byte of certain keys in the index of due agents. These keys list, for
// each lease, the agents whose labels name that lease.
const familyLeased = 'w'

// RunLease returns the lease that the label [hawser.LabelLease] names. ok is false if the label is
// missing or malformed, or if a rollback or a fork has copied it from another version.
func (c *VersionRecord) RunLease() (id hawser.LeaseID, ok bool) {
	text := c.Labels[hawser.LabelLease]
	if len(text) != hex.EncodedLen(len(id)) || !c.Origin.IsZero() {
		return id, false
	}
	_, err := hex.Decode(id[:], []byte(text))
	return id, err == nil
}

// LeasedKey returns the key that records that an agent becomes due when a lease ends.
func LeasedKey(lease hawser.LeaseID, id hawser.AgentID) []byte {
	return AgentKey(leasedList(lease), 0, id)
}

func leasedList(lease hawser.LeaseID) []byte {
	return append([]byte{PrefixDueIndex, familyLeased}, lease[:]...)
}

// TouchLeased handles the end of a lease that agents name in their labels. It calls [Tx.Touch] for
// up to limit of those agents, so that they become due, and reports whether more remain. Package
// queue then removes each touched agent from the lease's list.
func (tx *Tx) TouchLeased(lease hawser.LeaseID, limit int) (more bool, err error) {
	if tx.State.Level < Level4 || tx.State.Importing {
		return false, nil
	}
	list := leasedList(lease)
	err = tx.Scan(list, KeyAfter(list), func(key, _ []byte) (bool, error) {
		id, ok := SplitAgentKey(key[len(list):])
		if !ok {
			return false, Damaged("agents of lease "+lease.String(), ErrMalformed)
		}
		if more = limit == 0; !more {
			tx.Touch(Touched{ID: id})
			limit--
		}
		return !more, nil
	})
	return more, err
}
