// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/hawserdb/hawser/jepsen/faultclock"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// jumps lists the possible offsets of a wall clock.
var jumps = []time.Duration{
	5 * time.Second, -5 * time.Second, time.Hour, -time.Hour, -24 * time.Hour, 365 * 24 * time.Hour, 20 * 365 * 24 * time.Hour, -20 * 365 * 24 * time.Hour,
}

// clockJump steps a node's wall clock to a wrong time. Healing steps it back.
func clockJump(target chooser) Fault {
	return Fault{Name: "clock-" + target.name, Clocks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		offset := jumps[rng.IntN(len(jumps))]
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return notInjected("%w", err)
		}
		if !r.Running(i) || r.Stuck(i) {
			return notInjected("%s is not up", names([]int{i}))
		}
		p := r.Process(i)
		c, err := faultclock.Attach(p.PID())
		if err == nil {
			err = c.Set(offset)
		}
		if errors.Is(err, fs.ErrNotExist) || err != nil && !r.Running(i) {
			return notInjected("%s has exited", names([]int{i}))
		}
		if err != nil {
			return ActiveFault{}, err
		}
		seen := make(chan error, 1)
		go func() { seen <- awaitClockSkew(r, i, offset) }()
		heal := func(context.Context) error {
			// Set fails if the process has exited, which is harmless.
			if err := c.Set(0); err != nil && !errors.Is(err, fs.ErrNotExist) && r.Running(i) && r.Process(i) == p {
				return err
			}
			return nil
		}
		return ActiveFault{What: fmt.Sprintf("the wall clock of %s jumps by %s", names([]int{i}), offset), Heal: heal, Proof: func() error { return <-seen }}, nil
	}}
}

// awaitClockSkew polls node i until the Date header of a response shows that its clock is off by offset.
func awaitClockSkew(r *testcluster.Cluster, i int, offset time.Duration) (err error) {
	asking := http.Client{Timeout: 300 * time.Millisecond}
	for range 5 {
		var resp *http.Response
		if resp, err = asking.Get("http://" + r.Nodes()[i].HTTP + "/healthz"); err != nil {
			continue
		}
		_ = resp.Body.Close()
		var date time.Time
		if date, err = http.ParseTime(resp.Header.Get("Date")); err != nil {
			continue
		}
		is := time.Until(date) // Date has a resolution of one second
		if (is - offset).Abs() < 2500*time.Millisecond {
			return nil
		}
		err = fmt.Errorf("its clock is off by %s", is.Round(time.Second))
		time.Sleep(100 * time.Millisecond)
	}
	return err
}
