// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Claim: Memory reports the lowest limit of a process's cgroups, or the machine's memory, for both
// cgroup versions and any mount layout. The page cache is excluded.
func TestGroup_Memory(t *testing.T) {
	const (
		machine = "MemTotal: 1000 kB\nMemFree: 1 kB\nMemAvailable: 400 kB\n"
		v1, v2  = "sys/fs/cgroup/memory/", "sys/fs/cgroup/"
	)
	for name, c := range map[string]struct {
		files map[string]string
		want  procfs.Memory
	}{
		"nothing is known": {nil, procfs.Memory{}},
		"no groups": {map[string]string{
			"proc/meminfo": machine, "proc/vmstat": "nr_free 1\noom_kill 3\n", "proc/pressure/memory": "some avg10=90.00 avg60=1.00\nfull avg10=25.00 avg60=2.00 total=9\n",
		}, procfs.Memory{Used: 600 << 10, Limit: 1000 << 10, Kills: 3, Stalled: 0.25}},
		"version 2": {map[string]string{
			"proc/meminfo": machine, "proc/vmstat": "oom_kill 3\n", "proc/7/cgroup": "0::/a.slice/b\n",
			v2 + "a.slice/b/memory.max": "max\n", v2 + "a.slice/b/memory.high": "5000\n", v2 + "a.slice/b/memory.current": "4000\n",
			v2 + "a.slice/b/memory.stat":     "anon 1\nactive_file 100\ninactive_file 200\nslab_reclaimable 300\n",
			v2 + "a.slice/b/memory.events":   "oom 1\noom_kill 0\n",
			v2 + "a.slice/b/memory.pressure": "some avg10=0.00\nfull avg10=0.00 avg60=0.00\n",
			v2 + "a.slice/memory.max":        "6000\n",
		}, procfs.Memory{Used: 3400, Limit: 5000, IsBounded: true}},
		"the limit of a group around it": {map[string]string{
			"proc/meminfo": machine, "proc/7/cgroup": "0::/a.slice/b\n", v2 + "a.slice/b/memory.max": "max\n", v2 + "a.slice/memory.max": "6000\n",
			v2 + "a.slice/memory.current": "2000\n",
		}, procfs.Memory{Used: 2000, Limit: 6000, IsBounded: true}},
		"version 1, from inside of a container": {map[string]string{
			"proc/meminfo": machine, "proc/7/cgroup": "5:cpu:/docker/1\n4:memory:/docker/1\n0::/docker/1\n",
			v1 + "memory.limit_in_bytes": "5000\n", v1 + "memory.usage_in_bytes": "4000\n", v1 + "memory.stat": "active_file 9\ntotal_active_file 500\n",
			v1 + "memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
		}, procfs.Memory{Used: 3500, Limit: 5000, IsBounded: true, Kills: 2}},
	} {
		root := t.TempDir()
		for name, text := range c.files {
			name = filepath.Join(root, filepath.FromSlash(name))
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := procfs.Files(root).GroupOf("7").Memory(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
