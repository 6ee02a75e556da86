// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"fmt"
	"maps"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// minSweepSize is the number of tracked agents above which a meter removes idle ones.
const leastSwept = 1024

// savesOf returns the saves of a request.
func savesOf(req any) []*hawserv1.SaveRequest {
	switch r := req.(type) {
	case *hawserv1.SaveRequest:
		return []*hawserv1.SaveRequest{r}
	case *hawserv1.SavePartsRequest:
		return []*hawserv1.SaveRequest{r.GetSave()}
	case *hawserv1.SaveAllRequest:
		return r.GetSaves()
	}
	return nil
}

// takeSaves counts the saves of a request, or refuses the request.
func takeSaves(meters []*meter, req any) error {
	for i, m := range meters {
		if err := m.countSaves(req, 1); err != nil {
			giveBackSaves(meters[:i], req)
			return err
		}
	}
	return nil
}

// giveBackSaves undoes takeSaves.
func giveBackSaves(meters []*meter, req any) {
	for _, m := range meters {
		_ = m.countSaves(req, -1) // only a positive count is refused
	}
}

// countSaves counts n saves for each agent of a request, or for none of them. An agent may burst up
// to one second's worth of saves. Votes are exempt, because a late vote blocks other agents.
func (m *meter) countSaves(req any, n int) error {
	if m.limits.Saves == 0 {
		return nil
	}
	var agents []hawser.AgentID
	for _, save := range savesOf(req) {
		if id, err := wire.AgentFromProto(save.GetAgent()); err == nil && save.GetVote() == nil { // the handler refuses a bad name
			agents = append(agents, id)
		}
	}
	now, cost := time.Now(), time.Second/time.Duration(min(m.limits.Saves, uint64(time.Second)))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range agents {
		if wait := m.rested[id].Sub(now.Add(time.Second - cost)); n > 0 && wait > 0 {
			return &hawser.Error{Code: hawser.CodeOverloaded, Op: wire.OpLimitSaves, Key: id.String(), Msg: fmt.Sprintf(
				"%s limits the saves of each agent to %d a second; try again in %s", m.name, m.limits.Saves, max(wait.Round(time.Millisecond), time.Millisecond))}
		}
	}
	for _, id := range agents {
		m.rested[id] = now.Add(max(m.rested[id].Sub(now), 0) + time.Duration(n)*cost)
	}
	if len(m.rested) > m.sweepAt {
		maps.DeleteFunc(m.rested, func(_ hawser.AgentID, at time.Time) bool { return !at.After(now) })
		m.sweepAt = max(2*len(m.rested), leastSwept)
	}
	return nil
}
