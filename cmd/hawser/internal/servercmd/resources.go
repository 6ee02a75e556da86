// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"math"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

const (
	flagCacheSize   = "cache-size"
	flagBackupRate  = "backup-rate"
	flagCatchUpRate = "catch-up-rate"
)

// defaultRateText describes the default that cluster.ResourcesFor computes for both rates.
const defaultRateText = "32MiB per CPU, from 64MiB to 1GiB"

// availableMemory returns the memory limit of this process's cgroup, or the machine's memory if that
// is smaller. It returns 0 on systems other than Linux.
func availableMemory() int64 {
	return int64(min(procfs.Files("/").GroupOf("self").Memory().Limit, math.MaxInt64)) //nolint:gosec // the value is at most MaxInt64
}

// resourcesFromFlags returns the cache size and the copy rates, and all errors in their flags. A
// flag that is not set gets a default that suits the machine.
func resourcesFromFlags(c *cli.Context) (r cluster.Resources, errs []error) {
	memory := availableMemory()
	r = cluster.ResourcesFor(memory, runtime.GOMAXPROCS(0)) // GOMAXPROCS follows the cgroup's CPU quota
	for _, s := range []struct {
		flag, suffix string
		value        *int64
	}{{flagCacheSize, "", &r.CacheSize}, {flagBackupRate, "/s", &r.BackupRate}, {flagCatchUpRate, "/s", &r.CatchUpRate}} {
		text := c.String(s.flag)
		if text == "" {
			continue
		}
		if n, err := cmdutil.ParseSize(s.flag, strings.TrimSuffix(text, s.suffix)); err != nil {
			errs = append(errs, err)
		} else if n == 0 {
			errs = append(errs, cmdutil.UsageErrorf("--%s 0: must be positive; omit the setting to use the default", s.flag))
		} else {
			*s.value = int64(n) //nolint:gosec // ParseSize returns at most 63 bits
		}
	}
	if memory > 0 && r.CacheSize >= memory && c.String(flagCacheSize) != "" {
		errs = append(errs, cmdutil.UsageErrorf("--%s %s: must be less than the %s of memory that the node may use",
			flagCacheSize, c.String(flagCacheSize), cmdutil.FormatBytes(memory)))
	}
	return r, errs
}
