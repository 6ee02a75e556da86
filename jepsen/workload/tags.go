// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Tags is a workload of tagged agents. All clients use the same tags, each for a few agents of its own.
// After each change, a client compares a query with a filtered list. The agents have their own
// namespace, because the checkers of versions do not model undeletes.
type Tags struct {
	recorder *history.Recorder
	site     Site
}

// TagsName is the name of the workload [Tags].
const TagsName = "tags"

// tagsRollBackLevel is the feature level from which a rollback sets the tags of its version. Below it, as during
// an upgrade, the agent keeps its tags.
const tagsRollBackLevel = 11

// TagQueries lists the queries that match the tags of [RandomTags].
var TagQueries = [][]string{{"a"}, {"b"}, {"b", "a"}}

// RandomTags returns a sorted set of tags, which may be empty.
func RandomTags(rng *rand.Rand) []string {
	return slices.DeleteFunc([]string{"a", "b"}, func(string) bool { return rng.IntN(3) == 0 })
}

// Name implements Workload.
func (*Tags) Name() string { return TagsName }

// Prepare implements Workload.
func (*Tags) Prepare(context.Context, *client.Client) error { return nil }

// Run implements Workload.
func (t *Tags) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ; ctx.Err() == nil; pause(ctx, rng, 200*time.Millisecond) {
		t.record(ctx, id, conn, func(ctx context.Context, conn *client.Client, op *history.Op) error {
			return changeTagged(ctx, conn, op, rng)
		})
		t.compare(ctx, id, conn, nameIn(t, id), TagQueries[rng.IntN(len(TagQueries))])
	}
}

// record records the operation do, which gets a client for the workload's namespace.
func (t *Tags) record(ctx context.Context, id int, conn *client.Client, do func(context.Context, *client.Client, *history.Op) error) {
	record(ctx, t.recorder, history.Op{Client: id, Kind: history.Tagged, Agent: nameIn(t, id)}, func(ctx context.Context, op *history.Op) error {
		own, err := conn.As(t.site.Namespace+TagsName, "")
		if err != nil {
			return err
		}
		return do(ctx, own, op)
	})
}

func (t *Tags) compare(ctx context.Context, id int, conn *client.Client, prefix string, tags []string) {
	t.record(ctx, id, conn, func(ctx context.Context, conn *client.Client, op *history.Op) (err error) {
		op.Reason = fmt.Sprint("query ", tags)
		op.Values, op.Agents, err = QueryAndList(ctx, conn, prefix, tags)
		return err
	})
}

// changeTagged changes a random agent below op.Agent. For a save or a rollback, it stores the resulting
// and the expected tags in op.
func changeTagged(ctx context.Context, conn *client.Client, op *history.Op, rng *rand.Rand) error {
	name := func() string { return fmt.Sprint(op.Agent, "/", rng.IntN(4)) }
	a := conn.Agent(name())
	head, err := a.ShowVersion(ctx, 0)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	var made hawser.Version
	switch expect := client.ExpectVersion(head.Number); rng.IntN(10) {
	case 0, 1: // no purge: the simulator's checks of backups allow only the purges of its own client
		err = a.Delete(ctx, expect)
	case 2:
		_, err = a.Undelete(ctx)
	case 3:
		_, err = a.Fork(ctx, name())
	case 4:
		var parent hawser.Version
		if parent, err = a.ShowVersion(ctx, head.Parent); err != nil {
			return err
		}
		var status client.Status
		if status, err = conn.Cluster().Status(ctx); err != nil {
			return err
		}
		op.Reason, op.Agents = "rollback", parent.Tags
		made, err = a.Rollback(ctx, head.Parent, expect)
		if status.FeatureLevel < tagsRollBackLevel && slices.Equal(made.Tags, head.Tags) {
			op.Agents = head.Tags // either result is right, because the level may have risen since
		}
	case 5:
		op.Reason, op.Agents = "save without tags", head.Tags
		made, err = a.Save(ctx, nil, expect)
	default:
		op.Reason, op.Agents = "save with tags", RandomTags(rng)
		options := []client.SaveOption{expect, client.Tags(op.Agents...)}
		if len(op.Agents) > 0 && rng.IntN(2) == 0 {
			options = append(options, client.Order(1+rng.Uint64N(3)))
		}
		made, err = a.Save(ctx, nil, options...)
	}
	op.Values = made.Tags
	return err
}

// QueryAndList returns the names that a query finds in pages of two, and the names that it must find
// according to a list. It fails if an agent below prefix changes meanwhile.
func QueryAndList(ctx context.Context, conn *client.Client, prefix string, tags []string) (found, want []string, err error) {
	listed, trash, err := listWithTrash(ctx, conn, prefix)
	if err != nil {
		return nil, nil, err
	}
	token := ""
	for more := true; more; more = token != "" {
		for a, err := range conn.Agents(ctx, prefix, client.HasTags(tags...), client.Limit(2), client.From(&token)) {
			if err != nil {
				return nil, nil, err
			}
			found = append(found, a.ID.Name)
		}
	}
	if again, trashAgain, err := listWithTrash(ctx, conn, prefix); err != nil || !reflect.DeepEqual(listed, again) || !slices.Equal(trash, trashAgain) {
		return nil, nil, cmp.Or(err, errors.New("the agents changed during the query"))
	}
	order := func(a hawser.Agent) uint64 { return cmp.Or(a.Version.Order, uint64(a.CreatedAt.UnixMicro())) }
	slices.SortFunc(listed, func(a, b hawser.Agent) int { // the cluster chooses among equal orders
		return cmp.Or(cmp.Compare(order(b), order(a)), slices.Index(found, a.ID.Name)-slices.Index(found, b.ID.Name))
	})
	for _, a := range listed {
		if !slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(a.Version.Tags, tag) }) {
			want = append(want, a.ID.Name)
		}
	}
	return found, want, nil
}

func listWithTrash(ctx context.Context, conn *client.Client, prefix string) (live []hawser.Agent, trash []hawser.DeletedAgent, err error) {
	for a, err := range conn.Agents(ctx, prefix) {
		if err != nil {
			return nil, nil, err
		}
		live = append(live, a)
	}
	for d, err := range conn.DeletedAgents(ctx, prefix) {
		if err != nil {
			return nil, nil, err
		}
		trash = append(trash, d)
	}
	return live, trash, nil
}

// Finish implements Finisher. It compares each query over the agents of all clients.
func (t *Tags) Finish(ctx context.Context, conn *client.Client) error {
	for _, tags := range TagQueries {
		t.compare(ctx, Harness, conn, "", tags)
	}
	return nil
}

// Check implements Workload.
func (*Tags) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Tags(ops)}
}
