// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/hawserdb/hawser/client/internal/unknown"
)

// keepUnchanged puts the parts of the waiting step's state that a commit has not changed into
// changes.state. It keeps none if that would alter the stored value, as it can with a decoder that
// reorders a list. It warns of the omitted data that it keeps.
func (t *ownership[S]) keepUnchanged(changes *staged[S], txn string) (err error) {
	defer t.awaitCPU(len(changes.encoded)).Leave()
	want := changes.encoded
	if changes.unknown != nil { // compare only the fields of the type
		if want, err = t.encodeNow(changes.state, nil); err != nil {
			return err
		}
	}
	carried := changes.origins.Keep(changes.state)
	if !t.encodesAs(changes.state, want) {
		carried = nil
		if changes.state, err = t.decodeCopy(changes.encoded); err != nil {
			return fmt.Errorf("agent %q: decode the state after a transaction: %w", t.cfg.Name, err)
		}
	}
	for _, field := range carried {
		t.warn(staleCache, field, txn)
	}
	if changes.unknown != nil {
		changes.unknown, err = unknown.Find(changes.encoded, changes.state)
	}
	return err
}

// encodesAs reports whether a save of state would store the same value as want.
func (t *ownership[S]) encodesAs(state *S, want []byte) bool {
	got, err := t.cfg.Codec.Encode(state)
	if err != nil {
		return false
	}
	if bytes.Equal(got, want) {
		return true
	}
	a, errA := t.decodeCopy(got) // the order of the keys may differ
	b, errB := t.decodeCopy(want)
	return errA == nil && errB == nil && reflect.DeepEqual(a, b)
}
