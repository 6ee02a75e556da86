// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// fakeCluster exports archive items.
type fakeCluster struct {
	items    [][]byte
	revision hawser.Revision
	fail     func(sent int) error // injects an error after sent items; may be nil, and may block until ctx is done
	stall    bool                 // if true, the export hangs after the first item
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

func quietEnv() *cmdutil.Env { return &cmdutil.Env{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}} }
