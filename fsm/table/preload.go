// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"

	"github.com/hawserdb/hawser"
)

// Preload loads the next agents into the [RowCache], together with the request nonces of their
// newest versions, until it has read about the given number of records. It reports whether more
// agents remain and the cache has space for them. The Tx must have no pending writes.
func (tx *Tx) Preload(records int) (more bool, err error) {
	r := tx.cache
	if r.isLoaded {
		return false, nil
	}
	r.isLoaded = true // set the flag first, so that an error also ends preloading
	agents, err := tx.Source.Iter(append([]byte{PrefixAgent}, r.loadFrom...), []byte{PrefixAgent + 1})
	if err != nil {
		return false, err
	}
	chains, err := tx.Source.Iter([]byte{PrefixChain}, []byte{PrefixChain + 1})
	if err != nil {
		return false, errors.Join(err, agents.Close())
	}
	loaded, ok := make([]Agent, 0, records/2), false
	for records > 0 && agents.Next() {
		a := Agent{wasLive: true}
		r.loadFrom, records = append(append(r.loadFrom[:0], agents.Key()[1:]...), 0), records-1
		if a.ID, _ = SplitAgentKey(agents.Key()); Decode(agents.Value(), &a.AgentRecord) != nil || a.Live == 0 {
			continue // skip a corrupt record; the first command that needs the agent reports the error
		}
		tx.Key = VersionKey(tx.Key[:0], a.ID, a.Head)
		if !ok || bytes.Compare(chains.Key(), tx.Key) < 0 { // seek only if necessary; the iterator is usually at the right key already
			ok = chains.Seek(tx.Key)
		}
		for ; ok && bytes.HasPrefix(chains.Key(), tx.Key[:len(tx.Key)-8]); ok = chains.Next() {
			number, value := NumberOf(chains.Key()), chains.Value()
			if records--; a.Head-number >= maxNonces || len(value) < ChainNonceAt+len(hawser.Nonce{}) {
				break
			}
			a.Nonces.Found(number, hawser.Nonce(value[ChainNonceAt:]))
			a.Nonces.Searched(a.Head - number + 1)
		}
		loaded = append(loaded, a)
	}
	if err := errors.Join(agents.Close(), chains.Close()); err != nil {
		return false, err
	}
	for i := range loaded {
		tx.cacheAgent(&loaded[i])
		r.loadedBytes += packedHead + len(tx.Key) + len(tx.Value)
	}
	r.isLoaded = records > 0 || r.loadedBytes >= r.agents.bytes
	return !r.isLoaded, nil
}
