// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package year

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	program   = flag.String("year.program", "", "run the nodes with this `program`, instead of the checkout's")
	python    = flag.String("year.python", "python3", "the Python `interpreter`")
	months    = flag.Int("year.months", 12, "the `number` of months")
	customers = flag.Int("year.customers", 4, "the `number` of new customers of each shop in each round, at least 4")
)

const (
	day            = 24 * time.Hour
	roundsPerMonth = 3
	roundLength    = 365 * day / 12 / roundsPerMonth
	// levelMonth is the month after which the store must stop growing. The audit log needs one more.
	levelMonth = 3
)

// policies are the manual's rules for long-lived agents, chat threads and durable runs. Carts and the
// diary keep the default policy. Threads expire after 30 days, so that their tombstones also expire
// before levelMonth ends.
var policies = []string{
	"retention set crew --keep-last 100",
	"retention set threads --keep-last 100 --expire-after 30d",
	"retention set runs --keep-all --expire-finished-after 30d",
}

func TestMain(m *testing.M) {
	os.Exit(cmdtest.Main(m))
}

// Claim: a cluster works as well after a year as on its first day. No call of the shops fails, and
// their books are exact, although a leader is killed each month. Backups expire, and the number of
// keys stays level. The running shops then continue in a cluster that was restored from the backups.
func TestYear(t *testing.T) {
	testutil.Trial(t)
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	rounds := *months * roundsPerMonth
	c := startCluster(t, time.Now().Add(-time.Duration(rounds+2)*roundLength))
	for _, line := range policies {
		c.run(t, strings.Fields(line)...)
	}
	b := &business{shops: []shop{startGoShop(t, c), startPythonShop(t, c)}}

	var level keyCounts
	var costs []monthCosts
	for month := 1; month <= *months; month++ {
		cpuBefore := c.cpuTime()
		var keys keyCounts
		for i := range roundsPerMonth {
			if i == 1 {
				c.killLeaderAfter(t, 1+random.IntN(*customers*notesPerCustomer), b.startRound)
			} else {
				b.startRound(t)
			}
			b.checkBooks(t, c.db)
			c.awaitBackups(t)
			if i == roundsPerMonth-1 {
				c.awaitRetention(t) // the month's count must not include versions that are about to be pruned
			}
			keys = c.advance(t)
		}
		if month == levelMonth+1 {
			// The audit log records expiries only from the second month on, and keeps them for 90 days.
			level[auditTable] = keys[auditTable]
		}
		if month == levelMonth {
			level = keys
		} else if month > levelMonth {
			keys.checkLevel(t, level, month)
		}
		costs = append(costs, c.costs(t, cpuBefore, keys))
		t.Logf("month %d: keys by prefix: %v", month, keys)
	}
	t.Log("\n" + formatCosts(costs))

	b.startRound(t)
	b.checkBooks(t, c.db)
	c.loseAndRestore(t)
	b.checkBooks(t, c.db)
	for range 2 {
		b.startRound(t)
		b.checkBooks(t, c.db)
		c.advance(t)
	}
	c.awaitRetention(t)
	c.run(t, "state", "verify")
	c.awaitBackupOf(t, "after-the-restore")
	c.run(t, "snapshot", "verify", c.backups)
}

// shop does the work of one round, and returns its failures.
type shop func(ctx context.Context, round int) error

// business runs the shops, and checks their books.
type business struct {
	shops   []shop
	round   int
	running sync.WaitGroup
}

// startRound starts the next round in all shops.
func (b *business) startRound(t *testing.T) {
	t.Helper()
	b.round++
	for _, work := range b.shops {
		b.running.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*cmdtest.CommandTimeout)
			defer cancel()
			if err := work(ctx, b.round); err != nil {
				t.Errorf("round %d: %v", b.round, err)
			}
		})
	}
	t.Cleanup(b.running.Wait)
}

// checkBooks waits for the end of the round, and compares the tills with the work so far.
func (b *business) checkBooks(t *testing.T, db *client.Client) {
	t.Helper()
	b.running.Wait()
	served := b.round * *customers
	sum := served * (served + 1) / 2 // of the customers' numbers
	for name, credits := range map[string]int{goTill: 2 * sum, pythonTill: -2 * sum} {
		cmdtest.Await(t, name+" has read its messages", func() bool {
			for range db.Agent(name).Messages(t.Context()) {
				return false
			}
			return true
		})
		got, err := client.RestoreJSON[till](t.Context(), db.Agent(name))
		cmdtest.NoError(t, err)
		want := till{Credits: credits, Payments: 2 * served, Messages: 2 * served, Tips: 2 * sum}
		if got != want {
			t.Fatalf("round %d: %s has %+v, want %+v", b.round, name, got, want)
		}
	}
}
