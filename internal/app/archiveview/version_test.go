// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: the time range is exact, also if the contents and the versions of an agent each take several frames.
func TestTimeRange_ExactInLongHistory(t *testing.T) {
	t.Parallel()
	const versions = 3000
	items := []snapshot.Item{&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "a"}, Head: versions, Live: versions, Versions: versions}}
	state := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(state)
	content := record.EncodeKeyframe(state)
	for n := uint64(1); n <= versions; n++ {
		items = append(items, &snapshot.Segment{ID: n}, &snapshot.Content{Segment: n, Content: content})
	}
	for n := uint64(1); n <= versions; n++ {
		items = append(items, &snapshot.Version{
			Kind: hawser.RequestSave, Segment: n,
			Number: n, State: hawser.VersionLive, CreatedAt: time.Unix(int64(n), 7), Instance: strings.Repeat("i", 1000),
		})
	}
	oldest, newest, err := Of(archiveOfItems(t, items...)).TimeRange(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !oldest.Equal(time.Unix(1, 7)) || !newest.Equal(time.Unix(versions, 7)) {
		t.Errorf("got %v to %v, want the times of the first and the last version", oldest, newest)
	}
}
