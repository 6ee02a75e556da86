// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: "queue list" counts the due and the sleeping agents of a queue.
func TestProcesses_Queues(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	for name, wake := range map[string]string{"mail/a": "0", "mail/b": "0", "mail/later": "4000000000000"} {
		f.Want(t, 0, "x", "state", "save", name, "--label", "hawser.queue=mail", "--label", "hawser.wake="+wake)
	}
	cmdtest.Eventually(t, func() bool {
		queues := cmdtest.Decode[[]jsonview.Queue](t, f.Want(t, 0, "", "queue", "list", "-o", "json").Stdout)
		return len(queues) == 1 && queues[0].Prefix == "mail" && queues[0].Due == 2 && queues[0].Sleeping == 1
	})
	f.Want(t, 3, "", "queue", "remove", "mail") // no worker has served the prefix
}
