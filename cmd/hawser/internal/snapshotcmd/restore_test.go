// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/snapshot"
)

// fakeCluster exports and imports archive items.
type fakeCluster struct {
	items    [][]byte
	revision hawser.Revision
	fail     func(sent int) error // injects an error after sent items; may be nil, and may block until ctx is done
	stall    bool                 // if true, the export hangs after the first item

	taken [][]byte
	start client.ImportStart
	// continues is the cluster ID that was passed to Continue.
	continues string
}

func (f *fakeCluster) ExportAll(
	ctx context.Context, _, _ string, start func(client.ExportStart) error, items func([][]byte) error, _ ...client.ReadOption,
) error {
	if err := start(client.ExportStart{Generation: 7, Revision: f.revision, Time: time.Unix(1_700_000_000, 0), Cluster: make([]byte, 16), Agents: uint64(len(f.items))}); err != nil {
		return err
	}
	for i, item := range f.items {
		if f.fail != nil {
			if err := f.fail(i); err != nil {
				return err
			}
		}
		if err := items([][]byte{item}); err != nil {
			return err
		}
		if f.stall {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return ctx.Err()
}

func (f *fakeCluster) Import(_ context.Context, start client.ImportStart, items iter.Seq2[[]byte, error]) (client.Imported, error) {
	f.start = start
	for item, err := range items {
		if err != nil {
			return client.Imported{}, err
		}
		f.taken = append(f.taken, bytes.Clone(item))
	}
	return client.Imported{Agents: start.Agents, Versions: start.Versions}, nil
}

func (f *fakeCluster) Continue(_ context.Context, cluster string) error {
	f.continues = cluster
	return nil
}

// Claim: a full restore sends every item in order, and identifies the archive.
func TestImportArchive(t *testing.T) {
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	a, closeFile, err := OpenArchive(t.Context(), path, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer closeFile()
	to := &fakeCluster{}
	if err := importArchive(t.Context(), quietEnv(), a, snapshot.Access{}, to, time.Minute); err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(to.taken, cmdtest.Items(cmdtest.Crew...), bytes.Equal) {
		t.Errorf("%d items", len(to.taken))
	}
	wanted := client.ImportStart{Archive: a.SHA256(), Generation: 1_700_000_000, Revision: 42, Agents: 3, Versions: 6}
	if to.start != wanted {
		t.Errorf("%+v", to.start)
	}
	if err := checkEmpty(t.Context(), &fakeCluster{}, time.Minute); err != nil {
		t.Error(err)
	}
	if err := checkEmpty(t.Context(), &fakeCluster{revision: 9}, time.Minute); !errors.Is(err, hawser.ErrRefused) {
		t.Error(err)
	}
}

// Claim: the archive label fits the size limit for every agent name.
func TestArchiveLabel(t *testing.T) {
	for _, name := range []string{"a", strings.Repeat("x", hawser.MaxAgentName), strings.Repeat("ü", hawser.MaxAgentName/2)} {
		got := archiveLabel(hawser.Hash{0xab}, hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: name}, Number: 12})
		if len(got) > hawser.MaxLabelValue || !strings.HasPrefix(got, "ab00000000000000 default/") || strings.ToValidUTF8(got, "") != got {
			t.Errorf("%q", got)
		}
	}
	var _ importer = (*client.Client)(nil)
	var _ snapshot.Item = (*snapshot.Agent)(nil)
}

func quietEnv() *cmdutil.Env { return &cmdutil.Env{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}} }
