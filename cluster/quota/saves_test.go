// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/quota"
)

func saveOf(name string) *hawserv1.SaveRequest {
	return &hawserv1.SaveRequest{Agent: &hawserv1.Agent{Namespace: "n", Name: name}}
}

// Claim: an agent in a loop gets its limit and one second's worth more, in whichever way it saves. Other agents
// are never refused, and the meter forgets the agents that rest.
func TestMeter_LimitsTheSavesOfEachAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(quota.Limited{Namespace: "n", Limits: hawser.Limits{Saves: 10}})
		ways := []any{
			saveOf("loop"), &hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_Save{Save: saveOf("loop")}},
			&hawserv1.SaveAllRequest{Saves: []*hawserv1.SaveRequest{saveOf("partner"), saveOf("loop")}},
		}
		taken := 0
		for i := range 10_000 {
			if err := takeSaves([]*meter{m}, ways[i%len(ways)]); err == nil {
				taken++
			} else if !errors.Is(err, hawser.ErrOverloaded) {
				t.Fatal(err)
			}
			others := []*hawserv1.SaveRequest{saveOf(fmt.Sprint("once-", i))}
			if i%250 == 0 { // the refusals of "loop" have used up nothing of its partner
				others = append(others, saveOf("partner"))
			}
			if err := takeSaves([]*meter{m}, &hawserv1.SaveAllRequest{Saves: others}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if taken < 100 || taken > 110 || len(m.rested) > leastSwept {
			t.Errorf("%d saves in 10 s, and %d agents in memory", taken, len(m.rested))
		}
	})
}
