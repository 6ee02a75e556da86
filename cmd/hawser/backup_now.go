// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// clockLevel is the first feature level at which every node reports the current cluster time in its
// status.
const clockLevel = 3

func (p *program) backupNow() *cli.Command {
	return &cli.Command{
		Name: "now", Usage: "write an archive now, in addition to the scheduled archives",
		Description: `The archive is treated like a scheduled archive: it is named in the same way,
counts as the newest, and is removed when it is old. --timeout limits how long the cluster
may send nothing (default here: 1m).

Examples:
   hawser backup now --backup-to /var/backups/hawser
   hawser backup now --encryption-key-file /etc/hawser/encryption.key`,
		Flags: append([]cli.Flag{placeFlag()}, encryptionFlags("encrypts the archive")...),
		Action: func(c *cli.Context) error {
			place, err := placeOf(c)
			if err != nil {
				return err
			}
			job := saveJob{stall: stallTimeout(c), bar: p.progress("saving")}
			if job.secrets, err = readSecrets(c); err != nil {
				return err
			}
			return withoutTimeout(c, func(conn *client.Client) error {
				saved, err := job.runTo(c.Context, conn, place)
				if err != nil {
					return err
				}
				return p.printSaved(c, saved)
			})
		},
	}
}

// runTo writes an archive to a backup store.
func (j saveJob) runTo(ctx context.Context, from *client.Client, place backupstore.Place) (savedView, error) {
	status, err := from.Cluster().Status(ctx)
	if err != nil {
		return savedView{}, err
	}
	id, err := hex.DecodeString(status.ClusterID)
	if err != nil || len(id) != 16 {
		return savedView{}, fmt.Errorf("the node belongs to no cluster yet, its id is %q", status.ClusterID)
	}
	at := status.MachineTime
	if status.FeatureLevel < clockLevel { // older followers report the time of the last log entry
		at = time.Now()
	}
	name := backupstore.Name(backupstore.ClusterOf([16]byte(id)), at)
	j.path = place.String() + "/" + name
	var saved savedView
	err = backupstore.Write(ctx, place, name, j.secrets, func(f io.Writer) (err error) {
		saved, err = j.write(ctx, from, f)
		return err
	})
	if err != nil {
		return savedView{}, fmt.Errorf("save an archive: %w", err)
	}
	return saved, nil
}
