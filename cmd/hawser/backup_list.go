// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/backupstore"
)

func (p *program) backupList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the archives, the newest first",
		Description: `Reads names only, so it needs no key and no cluster.

Examples:
   hawser backup list --backup-to /var/backups/hawser
   hawser backup list -o json`,
		Flags: []cli.Flag{placeFlag()},
		Action: func(c *cli.Context) error {
			place, err := placeOf(c)
			if err != nil {
				return err
			}
			complete, unfinished, err := backupstore.List(c.Context, place, "")
			if err != nil {
				return err
			}
			views := []backupView{}
			for _, f := range append(unfinished, complete...) {
				views = append(views, backupView{f.Name, f.Cluster, f.At, f.Size, f.Unfinished == ""})
			}
			t := newTable("BEGUN", "AGE", "SIZE", "CLUSTER", "NAME")
			for _, v := range views {
				name := v.Name
				if !v.Complete {
					name += " (unfinished)"
				}
				if future, _ := backupstore.SplitAt([]backupstore.File{{At: v.Begun}}, time.Now()); len(future) > 0 {
					name += " (dated in the future)"
				}
				t.add(v.Begun.Format(time.RFC3339), ageText(roughly(max(0, time.Since(v.Begun)))), byteCount(v.Size), v.Cluster, name)
			}
			return p.resultTable(c, views, t)
		},
	}
}

// roughly truncates age to minutes, or to seconds if it is less than a minute.
func roughly(age time.Duration) time.Duration {
	if age < time.Minute {
		return age.Truncate(time.Second)
	}
	return age.Truncate(time.Minute)
}

// backupView is the JSON form of an archive in a backup store.
type backupView struct {
	Name string `json:"name"`
	// Cluster is a prefix of the cluster ID.
	Cluster  string    `json:"cluster"`
	Begun    time.Time `json:"begun"`
	Size     int64     `json:"size"`
	Complete bool      `json:"complete"`
}
