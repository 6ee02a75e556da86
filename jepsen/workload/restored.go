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

// These constants limit the time and the bytes that [Restored] spends on reading old versions from
// one node.
const (
	sampleTime  = 2 * time.Second
	sampleBytes = 64 << 20
)

// Restored reads the contents of the versions that a node lists. The node must have applied the
// revision given by the parameter at. Restored reads the head of every agent and a random sample of
// the other versions. The parameter most limits the size of the sample, and 0 means no limit. node
// must come from [DialNode]. Failed reads are part of the result. Restored returns an error only if
// ctx is done before it has read all heads.
func Restored(
	ctx context.Context, node *client.Client, at hawser.Revision, lists map[string]check.Chain, most int, rng *rand.Rand,
) ([]check.Restored, error) {
	r := &restoring{node: node, at: at, lists: lists}
	var others []check.Restored
	for _, agent := range slices.Sorted(maps.Keys(lists)) {
		if len(lists[agent]) == 0 {
			continue // the agent was deleted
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

// restoring collects the results of Restored for one node.
type restoring struct {
	node  *client.Client
	at    hawser.Revision
	lists map[string]check.Chain

	restored []check.Restored
	bytes    int // bytes read so far, excluding head versions
}

// ask restores a version, or the head if number is 0.
func (r *restoring) ask(ctx context.Context, agent string, number uint64) {
	got, err := r.node.Agent(agent).Restore(ctx, client.MinRevision(r.at), client.AtVersion(number))
	if ctx.Err() != nil || number != 0 && errors.Is(err, hawser.ErrVersionGone) { // removed by retention in the meantime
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

// stateOf returns the value that a restored state represents, in the same form as the values in
// list. For a fork, the value may have been saved to the fork's source. For unrecognized content,
// stateOf returns the hash, which the client has already verified.
func stateOf(got client.Checkpoint, list check.Chain) string {
	unknown := unknownContent(got.Version.SHA256)
	if n := got.Version.Number; n <= uint64(len(list)) && list[n-1].Value == unknown {
		return unknown
	}
	_, rest, _ := strings.Cut(string(got.State[:min(len(got.State), 500)]), "\n")
	agent, _, _ := strings.Cut(rest, "\n")
	return valueOf(agent, got.State)
}
