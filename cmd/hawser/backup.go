// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/config"
)

// Flags for scheduled backups.
const (
	flagBackupTo    = "backup-to"
	flagBackupEvery = "backup-every"
	flagBackupKeep  = "backup-keep"
)

// Defaults of the flags for scheduled backups.
const (
	defaultBackupEvery = "6h"
	defaultBackupKeep  = "30d"
)

func (p *program) backup() *cli.Command {
	return group("backup", "list, make and test the backups of a cluster",
		offline(p.backupList()), p.backupNow(), offline(p.backupDrill(), flagCluster))
}

// placeFlag returns the --backup-to flag of the backup commands.
func placeFlag() cli.Flag {
	return &cli.StringFlag{Name: flagBackupTo, Usage: "`PLACE` of the archives, as in the nodes' --backup-to"}
}

// openPlace returns the directory or bucket at address, or nil if address is empty.
func openPlace(address string) (backupstore.Place, error) {
	switch {
	case address == "":
		return nil, nil
	case strings.Contains(address, "://"):
		bucket, err := s3.New(address, os.Getenv)
		if err != nil {
			return nil, usageErrorf("--%s: %v", flagBackupTo, err)
		}
		return bucket, nil
	}
	return backupstore.Directory(config.InHome(address)), nil
}

// placeOf returns the backup store in --backup-to, which is required.
func placeOf(c *cli.Context) (backupstore.Place, error) {
	place, err := openPlace(c.String(flagBackupTo))
	if err == nil && place == nil {
		err = usageErrorf("--%s is missing: name the directory or bucket of the archives", flagBackupTo)
	}
	return place, err
}

// backupConfig returns the server's backup settings, and all errors in their flags.
func backupConfig(c *cli.Context) (b cluster.Backup, faults []error) {
	place, err := openPlace(c.String(flagBackupTo))
	if err != nil {
		return b, []error{err}
	}
	if place == nil {
		return b, nil
	}
	b.To = place
	for _, age := range []struct {
		flag string
		d    *time.Duration
	}{{flagBackupEvery, &b.Every}, {flagBackupKeep, &b.Keep}} {
		if *age.d, err = parseAge(age.flag, c.String(age.flag)); err != nil {
			faults = append(faults, err)
		}
	}
	if faults != nil {
		return cluster.Backup{}, faults
	}
	return b, nil
}
