// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/condition"
)

// clocksApart names the members whose clocks differ from those of the majority, the leader too.
func clocksApart(s *Snapshot) (found []condition.Finding) {
	ahead := map[string]time.Duration{s.Node: 0} // of the leader's clock
	for _, m := range s.Members {
		if m.Responsive {
			ahead[m.ID] = time.Unix(0, m.Last.Wall).Sub(m.Last.Contact)
		}
	}
	ids := slices.Sorted(maps.Keys(ahead))
	agreeing := func(with string) []string {
		return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return (ahead[id] - ahead[with]).Abs() > maxApart })
	}
	right := s.Node
	for _, id := range ids {
		if most := agreeing(id); len(most) > len(ids)/2 && len(agreeing(right)) <= len(ids)/2 {
			right = id
		}
	}
	most := agreeing(right)
	for _, id := range ids {
		apart := (ahead[id] - ahead[right]).Round(time.Millisecond)
		switch {
		case slices.Contains(most, id):
		case len(most) > len(ids)/2:
			found = append(found, condition.Finding{Node: id, Text: condition.WrongClock(apart, most)})
		default: // nobody knows which clock is right
			found = append(found, condition.Finding{
				Node: id, Text: fmt.Sprintf("has a clock that differs from the leader's by %v: look at the time synchronisation of both", apart),
			})
		}
	}
	return found
}

// maxTimeAhead is how far the cluster's time may be ahead of the clocks without a condition.
const maxTimeAhead = 10 * time.Minute

// timeAhead tells that the cluster's time is ahead of the clocks of most voters. A majority of wrong
// clocks has moved it there, and it cannot go back.
func timeAhead(s *Snapshot) []condition.Finding {
	leads := []time.Duration{s.TimeAhead}
	for _, m := range s.Members {
		if m.Voter && m.Responsive {
			leads = append(leads, s.Now.Sub(time.Unix(0, m.Last.Wall)))
		}
	}
	if leads = slices.DeleteFunc(leads, func(d time.Duration) bool { return d <= maxTimeAhead }); len(leads) <= s.Voters/2 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("the cluster's time is %v ahead of the clocks of most voters: these clocks were ahead when a leader began, or are behind now",
		slices.Min(leads).Round(time.Minute))}}
}
