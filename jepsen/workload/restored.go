// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
)

// Of the versions that are no heads a node is asked for as many as it gives in
// sampleTime, and no more when sampleBytes have come.
const (
	sampleTime  = 2 * time.Second
	sampleBytes = 64 << 20
)

// Restored asks a node for the contents of what it lists, at a revision or later: of every
// head, and of other versions by chance, at most so many unless that is 0. Node is one of [DialNode].
// The error is that of ctx, before all heads were asked for; what the node fails at is in the result.
func Restored(
	ctx context.Context, node *client.Client, at hawser.Revision, lists map[string]check.Chain, most int, rng *rand.Rand,
) ([]check.Restored, error) {
	r := &restoring{node: node, at: at, lists: lists}
	var others []check.Restored
	for _, agent := range slices.Sorted(maps.Keys(lists)) {
		if len(lists[agent]) == 0 {
			continue // it was deleted
		}
		r.ask(ctx, agent, 0)
		for i, made := range lists[agent][:len(lists[agent])-1] {
			if made != (check.Version{}) {
				others = append(others, check.Restored{Agent: agent, Number: uint64(i + 1)})
			}
		}
	}
	if ctx.Err() != nil {
		return r.restored, ctx.Err()
	}
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	if most > 0 {
		others = others[:min(most, len(others))]
	}
	for end := time.Now().Add(sampleTime); len(others) > 0 && r.bytes < sampleBytes && time.Now().Before(end); others = others[1:] {
		r.ask(ctx, others[0].Agent, others[0].Number)
	}
	return r.restored, nil
}

// restoring is what one node is asked for, and what it gave.
type restoring struct {
	node  *client.Client
	at    hawser.Revision
	lists map[string]check.Chain

	restored []check.Restored
	bytes    int // of other versions than heads
}

// ask restores a version, the head for 0.
func (r *restoring) ask(ctx context.Context, agent string, number uint64) {
	got, err := r.node.Agent(agent).Restore(ctx, client.MinRevision(r.at), client.AtVersion(number))
	if ctx.Err() != nil || number != 0 && errors.Is(err, hawser.ErrVersionGone) { // by its age, meanwhile
		return
	}
	is := check.Restored{Agent: agent, Number: number, Version: got.Version.Number}
	if err != nil {
		is.Error = err.Error()
	} else {
		is.Value = stateOf(got, r.lists[agent])
	}
	r.restored = append(r.restored, is)
	if number != 0 {
		r.bytes += len(got.State)
	}
}

// stateOf returns what a state stands for, as a list of versions says it: a value, which
// the state of a fork has of its source, or a hash, to which the client has compared it.
func stateOf(got client.Checkpoint, list check.Chain) string {
	unknown := unknownContent(got.Version.SHA256)
	if n := got.Version.Number; n <= uint64(len(list)) && list[n-1].Value == unknown {
		return unknown
	}
	_, rest, _ := strings.Cut(string(got.State[:min(len(got.State), 500)]), "\n")
	agent, _, _ := strings.Cut(rest, "\n")
	return valueOf(agent, got.State)
}
