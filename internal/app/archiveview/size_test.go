// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

func archiveOfItems(t *testing.T, items ...snapshot.Item) *snapshot.Archive {
	t.Helper()
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file, snapshot.Header{CreatedAt: time.Unix(1, 0), Work: true})
	for i := 0; err == nil && i < len(items); i++ {
		err = w.Append(items[i])
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	a, err := snapshot.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// Claim: the sizes are those in the file, also if one frame mixes data that compresses with data that does
// not. Agents without a history have a row, and inherited effects count for the fork.
func TestSizes_CountCompressedBytes(t *testing.T) {
	t.Parallel()
	id := func(name string) hawser.AgentID { return hawser.AgentID{Namespace: "default", Name: name} }
	noise := make([]byte, 60_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	message := func(name string, payload []byte) snapshot.Item {
		return &snapshot.Message{Agent: id(name), Number: 1, From: hawser.VersionRef{Agent: id("b"), Number: 1}, Payload: payload}
	}
	a := archiveOfItems(t,
		&snapshot.Agent{ID: id("b"), Head: 1, Floor: 1}, &snapshot.Agent{ID: id("noise/a"), Head: 1, Floor: 1},
		message("noise/a", noise[:20_000]), message("zeros", make([]byte, 60_000)),
		&snapshot.Journal{Number: 1},
		&snapshot.Effect{Journal: 1, Sequence: 1, Since: 1, ID: "e", State: hawser.EffectDone, Policy: 1, Result: noise[20_000:]},
		&snapshot.Journal{Number: 2, Owner: id("fork"), Parent: 1, Position: 2},
	)
	var got []string
	for _, s := range collect(t, Largest(t.Context(), Of(a).Sizes(t.Context(), "", "", 1), 3)) {
		got = append(got, fmt.Sprintf("%s %d %.0f %.0f", s.Prefix, s.Deleted, float64(s.MessageBytes)/1000, float64(s.EffectBytes)/1000))
	}
	slices.Sort(got[2:])
	if want := []string{"fork 0 0 40", "noise/ 1 20 0", "b 1 0 0", "zeros 0 0 0"}; !slices.Equal(got, want) {
		t.Errorf("prefix, deleted agents, and kB of messages and effects: got %q, want %q", got, want)
	}
}
