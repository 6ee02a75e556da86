// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// move starts nodes again at other addresses, with the data that they had, as containers
// are. Their start lines name the addresses of all nodes as they are now.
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
