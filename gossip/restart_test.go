// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// After any restarts at old, new or each other's addresses, all members learn the current addresses.
func TestPool_RandomRestarts(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		free := []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003", "127.0.0.1:7004"}
		seeds := seeded(slices.Clone(free)...)
		pools := make([]*Pool, 3)
		stopped := []int{0, 1, 2}
		for round := range 10 {
			for _, i := range stopped {
				time.Sleep(time.Millisecond << rng.IntN(12))
				slot := rng.IntN(len(free))
				bind := func(c *Config) { c.BindAddr = free[slot] }
				pools[i] = start(t, fmt.Sprint("n", i), on(loopback), seeds, bind)
				free = slices.Delete(free, slot, slot+1)
			}
			within(t, time.Minute, fmt.Sprint("agreement in round ", round), func() bool { return agreeOnAddresses(pools) })

			stopped = rng.Perm(len(pools))[:1+rng.IntN(2)]
			for _, i := range stopped {
				if err := pools[i].Close(); err != nil {
					t.Fatal(err)
				}
				free = append(free, pools[i].Address())
			}
		}
	})
}

// agreeOnAddresses reports whether each pool sees every pool alive at its current address.
func agreeOnAddresses(pools []*Pool) bool {
	for _, observer := range pools {
		for _, p := range pools {
			m := member(observer, p.cfg.ID)
			if m.Liveness != Alive || m.GossipAddress != p.Address() {
				return false
			}
		}
	}
	return true
}
