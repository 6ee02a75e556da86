// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// matches returns the first group of each match of a pattern in the log.
func (l *logLines) matches(pattern string) (groups []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(l.text.String(), -1) {
		groups = append(groups, match[1])
	}
	return groups
}

func (l *logLines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// cachingDesk has caches and dependencies in fields that JSON omits.
type cachingDesk struct {
	Jobs []*deskJob

	Total     int                 `json:"-"`
	Positions map[string]int      `json:"-"`
	Indexed   sync.Once           `json:"-"`
	Index     map[string]*deskJob `json:"-"`

	Mu    sync.Mutex     `json:"-"`
	Log   *slog.Logger   `json:"-"`
	Model *http.Client   `json:"-"`
	Store *client.Client `json:"-"`
}

// Claim: omitted fields survive the commits during a wait. Each cache among them causes one warning.
func TestTurn_WarnsOfStaleCaches(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		var log logLines
		cfg := agent.Config[cachingDesk]{Name: "a", Logger: log.logger()}
		cfg.Participant.Prepare = func(_ context.Context, d *cachingDesk, _ client.TxnRequest) (*cachingDesk, error) {
			d.Jobs = append(d.Jobs, &deskJob{Amount: -80})
			return d, nil
		}
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[cachingDesk]) error {
			d := turn.State
			d.Jobs = []*deskJob{{ID: "first", Amount: 100}}
			d.Total = 100
			d.Positions = map[string]int{"first": 0}
			d.Indexed.Do(func() { d.Index = map[string]*deskJob{"first": d.Jobs[0]} })
			d.Log = slog.Default()
			d.Model = http.DefaultClient
			d.Store = c
			d.Mu.Lock()
			defer d.Mu.Unlock()
			for range 2 {
				if err := transactWith(ctx, c, "a", ""); err != nil {
					return err
				}
			}
			if d.Total != 100 {
				t.Errorf("got the total %d, want the step's value 100", d.Total)
			}
			return agent.Done
		})
		if err != nil {
			t.Fatal(err)
		}
		want := []string{"cachingDesk.Indexed", "cachingDesk.Positions", "cachingDesk.Total"}
		if got := log.matches(`WARN .*outside the state.* field=(\S+)`); !slices.Equal(got, want) {
			t.Errorf("got warnings of %q, want %q", got, want)
		}
	})
}
