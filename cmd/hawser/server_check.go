// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
)

// checkTimeout limits the DNS lookups of --check.
const checkTimeout = 10 * time.Second

// checkServer prints whether a node can start. The error lists all problems, beginning with faults,
// which come from the environment and the configuration file.
func (p *program) checkServer(c *cli.Context, cfg cluster.Config, faults []error) error {
	cfg.Logger = nil // a check logs nothing
	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	faults = append(faults, cfg.Check(ctx)...)
	if cfg.Backup.To == nil && (c.IsSet(flagBackupEvery) || c.IsSet(flagBackupKeep)) {
		say(p.stderr, "hawser: no archives will be made: --%s is missing\n", flagBackupTo)
	}
	if len(faults) == 0 {
		say(p.stdout, "no mistakes found: node %s can start with this configuration\n", cfg.Name)
		return nil
	}
	return mistakes(faults)
}

// isUnread reports whether err means that the configuration file cannot be read at all.
func isUnread(fault error) bool {
	_, unread := errors.AsType[*fs.PathError](fault)
	return unread
}

func mistakes(faults []error) error {
	var text strings.Builder
	fmt.Fprintf(&text, "mistakes in the configuration: %d", len(faults))
	for _, fault := range faults {
		fmt.Fprintf(&text, "\n- %v", fault)
	}
	return usageError(text.String())
}
