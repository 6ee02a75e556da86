// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// Claim: "queue list" counts the due and the sleeping agents of a queue.
func TestProcesses_Queues(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	f.inProcess = true
	for name, wake := range map[string]string{"mail/a": "0", "mail/b": "0", "mail/later": "4000000000000"} {
		f.want(t, 0, "x", "state", "save", name, "--label", "hawser.queue=mail", "--label", "hawser.wake="+wake)
	}
	eventually(t, func() bool {
		queues := decode[[]jsonview.Queue](t, f.want(t, 0, "", "queue", "list", "-o", "json").stdout)
		return len(queues) == 1 && queues[0].Prefix == "mail" && queues[0].Due == 2 && queues[0].Sleeping == 1
	})
	f.want(t, 3, "", "queue", "remove", "mail") // no worker has served the prefix
}
