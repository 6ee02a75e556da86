// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// A purged agent is removed from the existing archives in a bucket.
func TestBucket_Purge(t *testing.T) {
	b := open(t, "backups/hawser", serve(t))
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: b, Every: 3 * time.Second}
	}))
	agent := c.Client().Agent("purged")
	for _, a := range []*client.Agent{agent, c.Client().Agent("other")} {
		if _, err := a.Save(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	// holding returns the number of archives, and the number of archives that contain the agent.
	holding := func() (all, have int, err error) {
		complete, _, err := backupstore.List(t.Context(), b, "")
		for _, f := range complete {
			a, done, openErr := backupstore.Open(t.Context(), b, f.Name, nil)
			if openErr != nil {
				return all, have, openErr // the archive was rewritten after the listing
			}
			if e, err := a.Agent(agent.ID()); err == nil && e.Live != 0 {
				have++
			}
			all++
			err = errors.Join(err, done())
		}
		return all, have, err
	}
	c.Eventually("two archives have the agent", func() error {
		_, have, err := holding()
		if err == nil && have < 2 {
			_, err = c.Client().Agent("other").Save(t.Context(), []byte(time.Now().String()), client.Overwrite()) // save something, because the cluster writes a new archive only after a change
			err = errors.Join(fmt.Errorf("%d have it", have), err)
		}
		return err
	})
	if err := agent.Delete(t.Context(), client.Purge()); err != nil {
		t.Fatal(err)
	}
	c.Eventually("no archive has the agent, and none is lost", func() error {
		all, have, err := holding()
		if err == nil && (have > 0 || all < 3) {
			err = fmt.Errorf("%d of %d have it", have, all)
		}
		return err
	})
}
