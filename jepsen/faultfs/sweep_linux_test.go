// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultfs

import (
	"slices"
	"testing"
)

// Claim: Sweep selects only faultfs disks whose process is dead.
func TestOrphaned(t *testing.T) {
	mounts := `22 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw
40 22 0:50 / /tmp/dead\040one/disk rw,nosuid shared:2 - fuse.faultfs faultfs-7 rw,user_id=0
41 22 0:51 / /tmp/alive/disk rw - fuse.faultfs faultfs-8 rw
42 22 0:52 / /tmp/other/disk rw - fuse.sshfs faultfs-7 rw
43 22 0:53 / /tmp/unnamed/disk rw - fuse.faultfs faultfs rw
44 22 0:54 / /tmp/also rw - fuse.faultfs 7 rw
`
	if got := orphaned(mounts, func(pid int) bool { return pid == 7 }); !slices.Equal(got, []string{"/tmp/dead one/disk"}) {
		t.Errorf("%q", got)
	}
}
