// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/faultclock"
)

// DatedCluster is a cluster of real processes whose wall clocks the test sets. It needs amd64.
type DatedCluster struct {
	*Cluster
	// offset is the nodes' time minus the machine's time.
	offset time.Duration
	clocks []*faultclock.Clock
	// config is a named pipe, which the nodes read as their configuration file. A starting node
	// waits there until its clock is set. Otherwise it could store the machine's time, and the
	// cluster's time never goes back.
	config string
}

// StartClusterAt is like [StartClusterOf], but the nodes' clocks start at date.
func StartClusterAt(t *testing.T, date time.Time, program, dir string, plan []localcluster.Node, args ...string) *DatedCluster {
	t.Helper()
	c := &DatedCluster{
		offset: time.Until(date).Truncate(time.Second),
		clocks: make([]*faultclock.Clock, len(plan)),
		config: filepath.Join(dir, "config"),
	}
	c.Cluster = prepareCluster(t, program, dir, plan, nil, append([]string{"--config", c.config}, args...))
	for i := range plan {
		c.StartNode(t, i)
	}
	c.WaitReady(t)
	return c
}

// StartNode starts node i with the same time as the other nodes. Use it instead of Start.
func (c *DatedCluster) StartNode(t *testing.T, i int) {
	t.Helper()
	NoError(t, syscall.Mkfifo(c.config, 0o600))
	NoError(t, c.Start(i))
	var pipe *os.File
	var err error
	Await(t, "the node reads its configuration", func() bool {
		pipe, err = os.OpenFile(c.config, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return !errors.Is(err, syscall.ENXIO) || !c.Process(i).Running()
	})
	NoError(t, err)
	c.clocks[i], err = faultclock.Attach(c.Process(i).PID())
	NoError(t, err)
	NoError(t, c.clocks[i].Set(c.offset))
	NoError(t, pipe.Close())
	NoError(t, os.Remove(c.config))
}

// Now returns the time of the nodes' clocks.
func (c *DatedCluster) Now() time.Time { return time.Now().Add(c.offset).Round(0) }

// Advance moves the nodes' clocks forward. The cluster's time follows at the next election.
func (c *DatedCluster) Advance(t *testing.T, by time.Duration) {
	t.Helper()
	c.offset += by
	for i, clock := range c.clocks {
		if c.Process(i).Running() {
			NoError(t, clock.Set(c.offset))
		}
	}
}
