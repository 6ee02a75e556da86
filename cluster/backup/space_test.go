// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// twoArchives lists two archives of 1 GB, with increments of 0.5 GB between them.
func twoArchives() listing {
	now := time.Now()
	archives := []backupstore.File{{At: now.Add(-time.Hour), Size: 1e9}, {At: now.Add(-7 * time.Hour), Size: 1e9}}
	return listing{now: now, complete: archives, past: archives, increments: []backupstore.File{{At: now.Add(-2 * time.Hour), Size: 5e8}}}
}

func TestListing_DescribeShortage(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for name, c := range map[string]struct {
		keep time.Duration
		free float64
		want string
	}{
		"the default schedule":   {month, 180e9, "183000 MB for 122 archives"},
		"enough space":           {month, 181e9, ""},
		"three archives stay":    {time.Hour, 4e9, "7500 MB for 5 archives"},
		"no expiry, nearly full": {0, 2e9, "5500 MB for 4 archives"},
		"no expiry":              {0, 3e9, ""},
	} {
		got := twoArchives().describeShortage(Config{To: backupstore.Directory("d"), Every: 6 * time.Hour, Keep: c.keep}, c.free)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSchedule_ChecksTheDirectory(t *testing.T) {
	s := &Schedule{cfg: Config{To: backupstore.Directory(t.TempDir()), Every: time.Second, Keep: math.MaxInt64}}
	s.checkSpace(twoArchives())
	if s.Status().TooSmall == "" {
		t.Error("the directory holds nine billion archives, want a shortage")
	}
}
