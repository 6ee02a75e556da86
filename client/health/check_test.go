// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Claim: MemoryShare compares memory use, excluding the page cache, with the limit of the process's
// cgroup. This works for cgroup v1 and v2 in any mount layout. If the cgroup has no limit below the
// machine's memory, the check uses the machine's memory.
func TestMemoryShare(t *testing.T) {
	const (
		machine   = "MemTotal:       1048576 kB\nMemFree: 1 kB\n" // 1 GiB
		unlimited = "9223372036854771712"
	)
	for name, c := range map[string]struct {
		files map[string]string
		share float64
		says  string // the expected error text, or "" if the check passes
	}{
		"version 2": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "104857600\n", "sys/fs/cgroup/memory.current": "94371840\n",
		}, 0.8, "90 of the container's 100 MiB are in use, more than 80 %"},
		"as much as it may": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "104857600\n", "sys/fs/cgroup/memory.current": "94371840\n",
		}, 0.9, ""},
		"cached files": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "104857600\n", "sys/fs/cgroup/memory.current": "94371840\n",
			"sys/fs/cgroup/memory.stat": "anon 1\nactive_file 10485760\ninactive_file 10485760\nslab_reclaimable 10485760\n",
		}, 0.55, "60 of the container's 100 MiB are in use, more than 55"},
		"the limit of a service above it": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/a.service/worker\n",
			"sys/fs/cgroup/system.slice/a.service/worker/memory.max": "max\n",
			"sys/fs/cgroup/system.slice/a.service/memory.max":        "104857600\n",
			"sys/fs/cgroup/system.slice/a.service/memory.current":    "94371840\n",
		}, 0.8, "90 of the container's 100 MiB"},
		"version 1, from inside": {map[string]string{
			"proc/self/cgroup":                           "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/docker/1\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "104857600\n",
			"sys/fs/cgroup/memory/memory.usage_in_bytes": "94371840\n",
			"sys/fs/cgroup/memory/memory.stat":           "active_file 1\ntotal_active_file 1048576\ntotal_inactive_file 1048576\n",
		}, 0.8, "88 of the container's 100 MiB"},
		"max": {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n", "sys/fs/cgroup/memory.current": "94371840\n"}, 0.0001, "of the machine's 1024 MiB"},
		"version 1 without a limit": {map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": unlimited, "sys/fs/cgroup/memory/memory.usage_in_bytes": "94371840",
		}, 0.0001, "of the machine's 1024 MiB"},
		"no cgroups":       {nil, 0.0001, "of the machine's 1024 MiB"},
		"nothing is known": {map[string]string{"proc/meminfo": "gibberish"}, 0.0001, ""},
		"a wrong group":    {map[string]string{"proc/self/cgroup": "0::/../../..\n::::\n\n"}, 0.0001, "of the machine's 1024 MiB"},
		"a percentage":     {nil, 90, "the share is 90, but must be above 0"},
		"no share":         {nil, 0, "the share is 0, but must be above 0"},
	} {
		root := t.TempDir()
		files := map[string]string{"proc/meminfo": machine}
		maps.Copy(files, c.files)
		for name, text := range files {
			name = filepath.Join(root, filepath.FromSlash(name))
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := memoryShare(c.share, root)(t.Context())
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want %q", name, err, c.says)
		}
	}
	if err := MemoryShare(1)(t.Context()); err != nil {
		t.Errorf("on this machine: %v", err)
	}
}
