// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// move restarts nodes with their data at new addresses, as happens to containers. Their command
// lines list the current addresses of all nodes.
func move(who chooser) Fault {
	return Fault{Name: "move-" + who.name, Network: true, Inject: func(ctx context.Context, r *testcluster.Rig, rng *rand.Rand) (Injury, error) {
		nodes := who.choose(ctx, r, rng)
		if err := killAll(r, nodes); err != nil {
			return Injury{}, err
		}
		for _, i := range nodes {
			if !r.Move(i) {
				return onlyRestart(r, "each node has one address here", nodes...)
			}
		}
		return Injury{What: fmt.Sprintf("%s begin again at other addresses", names(nodes)), Heal: restart(r, nodes...)}, nil
	}}
}
