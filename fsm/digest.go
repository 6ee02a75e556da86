// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// digestStep is the number of keys hashed between checks of the context.
const digestStep = 1000

// Digest returns a hash of the whole state, excluding its position in the Raft log (index, term and
// configuration). Replicas that applied the same commands have the same digest. It reads the entire
// store.
func (m *Machine) Digest(ctx context.Context) (hawser.Hash, error) {
	v, err := m.View()
	if err != nil {
		return hawser.Hash{}, err
	}
	sum, err := v.Digest(ctx)
	return sum, errors.Join(err, v.Close())
}

// Digest is like [Machine.Digest] for the view's state.
func (v *View) Digest(ctx context.Context) (hawser.Hash, error) {
	it, err := v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		return hawser.Hash{}, err
	}
	h := sha256.New()
	var length [8]byte
	for n := 0; it.Next(); n++ {
		if n%digestStep == 0 && ctx.Err() != nil {
			return hawser.Hash{}, errors.Join(context.Cause(ctx), it.Close())
		}
		key, value := it.Key(), it.Value()
		switch string(key) {
		case appliedKey, configurationKey:
			continue
		case stateKey:
			value = table.Encode(nil, &v.State)
		}
		for _, part := range [...][]byte{key, value} {
			binary.BigEndian.PutUint64(length[:], uint64(len(part)))
			h.Write(length[:])
			h.Write(part)
		}
	}
	return hawser.Hash(h.Sum(nil)), it.Close()
}
