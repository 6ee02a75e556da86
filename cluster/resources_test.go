// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
)

// Claim: the default cache size follows the memory, and the default rates follow the CPUs, within
// bounds.
func TestResourcesFor(t *testing.T) {
	for _, c := range []struct {
		memory      int64
		cpus        int
		cache, rate int64
	}{
		{0, 1, 512 << 20, 64 << 20},
		{128 << 20, 2, 32 << 20, 64 << 20},
		{4 << 30, 4, 512 << 20, 128 << 20},
		{1 << 40, 128, 16 << 30, 1 << 30},
	} {
		want := cluster.Resources{CacheSize: c.cache, BackupRate: c.rate, CatchUpRate: c.rate, Memory: c.memory}
		if got := cluster.ResourcesFor(c.memory, c.cpus); got != want {
			t.Errorf("%d bytes and %d CPUs: %+v, want %+v", c.memory, c.cpus, got, want)
		}
	}
}

// Claim: a size that was meant as megabytes, but has no unit, is rejected.
func TestResources_TooSmall(t *testing.T) {
	err := cluster.Config{DataDir: "d", Name: "n", BootstrapExpect: 1, Resources: cluster.Resources{CacheSize: 512, CatchUpRate: 100}}.Validate()
	if err == nil || !strings.Contains(err.Error(), "--cache-size 512: must be at least 16MiB") || !strings.Contains(err.Error(), "--catch-up-rate 100") {
		t.Errorf("got %v", err)
	}
}
