// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// cgroup is the directory of a control group that limits one node.
type cgroup string

// newCgroup creates a cgroup for one controller, and removes it when the test ends. The maps hold
// the files to write for cgroups version 1 and version 2.
func newCgroup(t *testing.T, controller string, v1, v2 map[string]string) cgroup {
	t.Helper()
	parent, files := "/sys/fs/cgroup", v2 // use the root group, because cgroup v2 allows no child groups in a group that has processes
	own, err := os.ReadFile("/proc/self/cgroup")
	cmdtest.NoError(t, err)
	for line := range strings.Lines(string(own)) {
		if parts := strings.SplitN(strings.TrimSpace(line), ":", 3); strings.Contains(","+parts[1]+",", ","+controller+",") {
			parent, files = filepath.Join(parent, controller, parts[2]), v1
		}
	}
	dir, err := os.MkdirTemp(parent, "hawser-test-") //nolint:usetesting // the directory must be in the cgroup file system
	if err != nil {
		t.Fatalf("this measurement creates cgroups, so run it as root: %v", err)
	}
	t.Cleanup(func() { cmdtest.NoError(t, os.Remove(dir)) })
	for name, value := range files {
		cmdtest.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(value), 0o600))
	}
	return cgroup(dir)
}

// memoryCgroup returns a cgroup whose memory, including its page cache, is limited.
func memoryCgroup(t *testing.T, bytes int64) cgroup {
	t.Helper()
	limit := fmt.Sprint(bytes)
	return newCgroup(t, "memory", map[string]string{"memory.limit_in_bytes": limit, "memory.swappiness": "0"}, map[string]string{"memory.max": limit, "memory.swap.max": "0"})
}

// cpuCgroup returns a cgroup that may use the given share of one CPU.
func cpuCgroup(t *testing.T, share float64) cgroup {
	t.Helper()
	quota := fmt.Sprint(int(share * 100_000)) // microseconds in each period of 100 ms
	return newCgroup(t, "cpu", map[string]string{"cpu.cfs_quota_us": quota}, map[string]string{"cpu.max": quota + " 100000"})
}

// wrapper returns the start of a command line that runs a program in the cgroup.
func (g cgroup) wrapper() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}
}

// periods returns the number of CPU periods so far, and the number in which the cgroup used its
// whole quota.
func (g cgroup) periods(t *testing.T) (all, throttled int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(string(g), "cpu.stat"))
	cmdtest.NoError(t, err)
	_, counts, _ := strings.Cut(string(text), "nr_periods")
	_, err = fmt.Sscanf(counts, " %d\nnr_throttled %d", &all, &throttled)
	cmdtest.NoError(t, err)
	return all, throttled
}
