// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// Agent is an agent of a test archive, with the states of its versions.
type Agent struct {
	Name   string
	States []string
}

// Items returns the encoded archive items of agents, which must be sorted.
func Items(agents ...Agent) [][]byte {
	var items [][]byte
	add := func(item snapshot.Item) { items = append(items, snapshot.AppendItem(nil, item)) }
	segment := uint64(0)
	for _, a := range agents {
		n := uint64(len(a.States))
		add(&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: a.Name}, Head: n, Live: n, Versions: n, Created: 1})
		for _, state := range a.States {
			segment++
			add(&snapshot.Segment{ID: segment})
			add(&snapshot.Content{Segment: segment, Content: record.EncodeKeyframe([]byte(state))})
		}
		for i, state := range a.States {
			add(&snapshot.Version{
				Number: uint64(i + 1), Parent: uint64(i), Size: int64(len(state)), SHA256: sha256.Sum256([]byte(state)), State: hawser.VersionLive,
				CreatedAt: time.Unix(1_700_000_000+int64(i)*60, 0), Revision: hawser.Revision(i + 1), Labels: map[string]string{"step": fmt.Sprint(i + 1)},
				Kind: hawser.RequestSave, Segment: segment - n + uint64(i) + 1,
			})
		}
	}
	return items
}

// Crew is a set of three agents with six versions in total.
var Crew = []Agent{
	{"crew/planner", []string{"plan one", "plan two"}},
	{"crew/writer", []string{"a draft"}},
	{"researcher-7", []string{"notes", "more notes", strings.Repeat("many notes ", 100)}},
}

// ArchiveFile writes an archive of agents and returns its path.
func ArchiveFile(t *testing.T, agents ...Agent) string {
	t.Helper()
	return ArchiveOf(t, Items(agents...))
}

// ArchiveOf writes an archive of items and returns its path.
func ArchiveOf(t *testing.T, items [][]byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "test.hawser")
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file, snapshot.Header{
		ClusterID: [16]byte{1, 2, 3}, Generation: 1_700_000_000, Revision: 42, CreatedAt: time.Unix(1_700_000_500, 0),
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range items {
		if err := w.AppendEncoded(item); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
