// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clientproc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Main is the entry point of a client process. It runs the JSON-encoded task in text until in is
// closed.
func Main(ctx context.Context, text string, in io.Reader, out io.Writer) error {
	var task Task
	if err := json.Unmarshal([]byte(text), &task); err != nil {
		return fmt.Errorf("read the client process's task: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, in) // an error also means stop
		cancel()
	}()
	return task.work(ctx, history.NewChildRecorder(out, task.Begin, task.First))
}

func (t Task) work(ctx context.Context, recorder *history.Recorder) error {
	known := map[string]workload.Workload{}
	for _, w := range workload.All(recorder, t.Site) {
		known[w.Name()] = w
	}
	var members sync.WaitGroup
	defer members.Wait()
	for _, m := range t.Members {
		w, ok := known[m.Workload]
		if !ok {
			return fmt.Errorf("unknown workload %q", m.Workload)
		}
		members.Go(func() {
			conn, err := workload.Dial(ctx, recorder, t.Site, w, m.ID, m.Endpoints)
			if err != nil {
				return // the run is over, which is the only reason for Dial to fail here
			}
			defer func() { _ = conn.Close() }()
			w.Run(ctx, m.ID, conn, rand.New(rand.NewPCG(t.Seed, uint64(m.ID)+2)))
		})
	}
	return nil
}

// stopTimeout is the timeout for stopping a process.
const stopTimeout = 30 * time.Second

// stop stops p gracefully, even if ctx is done, and kills it after stopTimeout.
func stop(ctx context.Context, p *localcluster.Process) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if err := p.Stop(ctx); err != nil {
		return errors.Join(errors.New("the workload did not stop"), err)
	}
	return nil
}
