// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package aged

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// The floors of an aged namespace. They differ, so that a test notices a mix-up of the numbers.
const (
	VersionFloor = 5000
	EpochFloor   = 70
	MessageFloor = 300
)

// namespaces lists the aged namespaces that tests name.
var namespaces = []string{
	"a", "approval", "crash", "crew", "default", "example", "first-run", "guide", "guides", "limited", "n",
	"other", "past", "refunds-example", "research", "shop", "staging", "team",
}

// Pruned is the agent with a pruned history. It has its own namespace, so that it appears in no test's
// list of agents.
var Pruned = hawser.AgentID{Namespace: "past", Name: "pruned"}

// retained lists the remaining versions of [Pruned].
var retained = []uint64{40, 1999, 2000}

// large lists the versions of [Pruned] whose states have several parts. A node stores them in blob files.
var large = []uint64{40, 2000}

// State returns the state of a version of [Pruned].
func State(number uint64) []byte {
	if slices.Contains(large, number) {
		return fmt.Appendf(nil, `{"step":%d,"notes":"%s"}`, number, strings.Repeat("x", record.PartSize))
	}
	return fmt.Appendf(nil, `{"step":%d}`, number)
}

// created is the time of the first version of [Pruned]. It precedes the start of virtual time.
var created = time.Date(1999, time.January, 1, 0, 0, 0, 0, time.UTC)

// Header returns the header of the archive with the items of [Past].
func Header() snapshot.Header {
	return snapshot.Header{ClusterID: [16]byte{1}, Generation: 1, Revision: 9000, CreatedAt: created.AddDate(0, 6, 0), Work: true}
}

// Past returns the archive items of an aged cluster. Beside the named namespaces, it ages the given
// number of spare namespaces: test-0, test-1 and so on.
func Past(spare int) []snapshot.Item {
	names := slices.Clone(namespaces)
	for i := range spare {
		names = append(names, fmt.Sprint("test-", i))
	}
	slices.Sort(names)
	var floors, inboxes []snapshot.Item
	for _, name := range names {
		floors = append(floors, &snapshot.Floor{Namespace: name, Number: VersionFloor, Epoch: EpochFloor})
		inboxes = append(inboxes, &snapshot.Inbox{ID: hawser.AgentID{Namespace: name}, Last: MessageFloor})
	}
	return slices.Concat(floors, prunedHistory(), inboxes)
}

func prunedHistory() []snapshot.Item {
	head := slices.Max(retained)
	items := []snapshot.Item{&snapshot.Agent{ID: Pruned, Head: head, Live: head, Versions: uint64(len(retained)), Created: created.UnixNano()}}
	var versions []snapshot.Item
	for _, n := range retained {
		state := State(n)
		items = append(items, segment(n, state)...)
		versions = append(versions, &snapshot.Version{
			Kind: hawser.RequestSave, Segment: n,
			Number: n, Parent: n - 1, State: hawser.VersionLive, Revision: hawser.Revision(n),
			CreatedAt: created.Add(time.Duration(n) * time.Hour), ContentType: "application/json",
			SHA256: sha256.Sum256(state), Size: int64(len(state)), StoredSize: int64(len(state)),
		})
	}
	return append(items, versions...)
}

// segment returns the items of a segment with one uncompressed keyframe.
func segment(id uint64, state []byte) []snapshot.Item {
	content := &snapshot.Content{
		Segment: id,
		Kind:    record.Keyframe, Encoding: record.Raw, Size: uint64(len(state)), CRC32C: record.Checksum(state),
	}
	items := []snapshot.Item{&snapshot.Segment{ID: id}, content}
	if len(state) <= record.MaxInline {
		content.Data = state
		return items
	}
	for _, part := range record.PartsOf(state) {
		items = append(items, &snapshot.Part{Index: content.Parts, Data: part})
		content.Parts++
	}
	return items
}

// restorePast imports [Past] into a new cluster, and resumes the retention that the import pauses.
func restorePast(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	header := Header()
	start := client.ImportStart{
		Archive: sha256.Sum256([]byte("aged")), Generation: header.Generation, Revision: header.Revision,
		Agents: 1, Versions: uint64(len(retained)), Work: true,
	}
	items := func(yield func([]byte, error) bool) {
		for _, item := range Past(0) {
			if !yield(snapshot.AppendItem(nil, item), nil) {
				return
			}
		}
	}
	if _, err := c.Import(ctx, start, items); err != nil {
		return err
	}
	_, err := c.ResumeRetention(ctx)
	return err
}
