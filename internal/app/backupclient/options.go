// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// DefaultStall is the default of [Options].Stall.
const DefaultStall = time.Minute

// Exporter is the subset of client.Client that exports an archive.
type Exporter interface {
	ExportAll(ctx context.Context, namespace, prefix string, start func(client.ExportStart) error, items func([][]byte) error, opts ...client.ReadOption) error
}

// Progress displays the progress of one step.
type Progress interface {
	// Show reports that done of total units are complete. A total of 0 is unknown. bytes is the amount
	// of data transferred, or 0 if the step does not measure it.
	Show(done, total, bytes int64)
	// Clear ends the step.
	Clear()
}

// Options holds the settings that all operations share. The zero value is valid.
type Options struct {
	// Secrets holds the encryption keys. The first key encrypts new files.
	Secrets encryption.Secrets
	// Stall limits the time without data from or to the cluster.
	Stall time.Duration
	// Progress, if not nil, is called at the start of each step with the step's name.
	Progress func(step string) Progress
	// Note, if not nil, receives the remarks that an operator should read.
	Note func(text string)
}

func (o Options) begin(step string) Progress {
	if o.Progress == nil {
		return noProgress{}
	}
	return o.Progress(step)
}

func (o Options) notef(format string, args ...any) {
	if o.Note != nil {
		o.Note(fmt.Sprintf(format, args...))
	}
}

func (o Options) withStall(ctx context.Context) (context.Context, *stall.Timer) {
	return stall.WithTimeout(ctx, cmp.Or(o.Stall, DefaultStall))
}

type noProgress struct{}

func (noProgress) Show(_, _, _ int64) {}
func (noProgress) Clear()             {}

// errStop ends an export or an iteration early.
var errStop = errors.New("stop")
