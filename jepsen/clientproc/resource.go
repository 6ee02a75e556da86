// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clientproc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Resource is the process that runs the fenced resource.
type Resource struct {
	// Socket is the path on which the resource listens.
	Socket string

	dir      string
	process  *localcluster.Process
	followed chan error
}

// StartResource starts the resource and waits until it listens. It writes the log to dir.
func StartResource(ctx context.Context, dir string, recorder *history.Recorder) (*Resource, error) {
	own, err := os.MkdirTemp("", "hawser-resource-") // a socket path must be short
	if err != nil {
		return nil, fmt.Errorf("create a directory for the resource: %w", err)
	}
	r := &Resource{Socket: fencedresource.Socket(own), dir: own}
	task := fencedresource.Task{Dir: own, Begin: recorder.StartTime()}
	if r.process, r.followed, err = launch(fencedresource.Command, task, filepath.Join(dir, "resource.log"), recorder); err != nil {
		return nil, errors.Join(fmt.Errorf("start the resource: %w", err), os.RemoveAll(own))
	}
	for range 1000 {
		if _, err := os.Stat(r.Socket); err == nil {
			return r, nil
		}
		if !async.Sleep(ctx, 10*time.Millisecond) {
			return nil, errors.Join(ctx.Err(), r.Close(ctx))
		}
	}
	return nil, errors.Join(errors.New("the resource is not listening"), r.Close(ctx))
}

// Process returns the resource's process.
func (r *Resource) Process() *localcluster.Process { return r.process }

// Close stops the resource and removes its directory.
func (r *Resource) Close(ctx context.Context) error {
	err := stop(ctx, r.process)
	if code := r.process.ExitCode(); err == nil && code != 0 {
		err = fmt.Errorf("exited with code %d: %s", code, r.process.Tail(1000))
	}
	if err = errors.Join(err, <-r.followed); err != nil {
		err = fmt.Errorf("the resource: %w", err)
	}
	return errors.Join(err, os.RemoveAll(r.dir))
}
