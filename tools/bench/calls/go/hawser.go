// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
)

// node makes the calls through Hawser's Go client. A call gets a new handle unless its operation
// prepares one.
type node struct{ client *client.Client }

func hawserOperations() map[string]operation {
	h := node{must(client.Dial(must(client.ConfigFromEnv())))}
	return map[string]operation{
		"work":           h.work,
		"answer":         h.answer,
		"turn":           h.turn,
		"step":           h.step,
		"receive":        h.receive,
		"first-message":  each(h.firstMessage),
		"question":       h.question,
		"first-question": each(h.firstQuestion),
		"ask":            each(func(ctx context.Context, in input, n int) any { return echo(ctx, h.client, in, n) }),
		"transfer":       each(h.transfer),
		"save":           h.save,
		"save-all":       h.saveAll,
		"update":         each(func(ctx context.Context, in input, n int) any { return h.save(ctx, in)(n) }),
		"load": h.withNewHandle(func(ctx context.Context, a *client.Agent, _ uint64) any {
			return must(client.RestoreJSON[state](ctx, a))
		}),
		"load-old": each(func(ctx context.Context, in input, n int) any {
			return must(client.RestoreJSON[state](ctx, h.client.Agent(in.Agent), client.AtVersion(uint64(len(in.Edits)-n))))
		}),
		"diff": h.withNewHandle(func(ctx context.Context, a *client.Agent, n uint64) any {
			return len(must(a.Diff(ctx, n+1, n+2)).Changes)
		}),
		"fork": h.withNewHandle(func(ctx context.Context, a *client.Agent, n uint64) any {
			return must(a.Fork(ctx, fmt.Sprint(a.ID().Name, "-", n))).Number
		}),
		"rollback": h.withNewHandle(func(ctx context.Context, a *client.Agent, n uint64) any {
			return must(a.Rollback(ctx, n+1, client.Overwrite())).Number
		}),
		"pin":      h.withNewHandle(func(ctx context.Context, a *client.Agent, n uint64) any { return must(a.Pin(ctx, n+1)).Number }),
		"show":     h.withNewHandle(func(ctx context.Context, a *client.Agent, _ uint64) any { return must(a.Show(ctx)).Head }),
		"versions": h.withNewHandle(func(ctx context.Context, a *client.Agent, _ uint64) any { return count(a.Versions(ctx)) }),
		"list":     each(func(ctx context.Context, in input, _ int) any { return count(h.client.Agents(ctx, in.Prefix)) }),
		"list-tag": each(func(ctx context.Context, in input, _ int) any {
			return count(h.client.Agents(ctx, "", client.HasTags(in.Prefix)))
		}),
		"erase": each(h.erase),
		"send": each(func(ctx context.Context, in input, _ int) any {
			return must(client.SendJSON(ctx, h.client, in.Agent, in.Text)).Number
		}),
		"effect": h.effect,
		"lock":   each(h.lock),
		"watch":  h.watch,
		"stream": each(h.stream),
	}
}

func (h node) withNewHandle(f func(ctx context.Context, a *client.Agent, number uint64) any) operation {
	return each(func(ctx context.Context, in input, n int) any { return f(ctx, h.client.Agent(in.Agent), uint64(n)) })
}

func count[T any](items iter.Seq2[T, error]) int {
	n := 0
	for _, err := range items {
		check(err)
		n++
	}
	return n
}

// events starts a watch, and returns its events.
func (h node) events(ctx context.Context, in input, kind hawser.EventKind) <-chan hawser.Event {
	events := make(chan hawser.Event)
	next, _ := iter.Pull2(h.client.Watch(ctx, client.Prefix(in.Prefix), client.Kinds(kind))) // It ends with the process.
	_, err, _ := next()                                                                      // The first batch is empty.
	check(err)
	go func() {
		for batch, err, ok := next(); ok; batch, err, ok = next() {
			for _, event := range must(batch, err).Events {
				events <- event
			}
		}
	}()
	return events
}

func (h node) turn(ctx context.Context, in input) call {
	releases := h.events(ctx, in, hawser.EventClaimEnded)
	return func(n int) any {
		must(client.SendJSON(ctx, h.client, in.Agent, in.Edits[n]))
		<-releases
		return nil
	}
}

func (h node) firstMessage(ctx context.Context, in input, _ int) any {
	for m, err := range h.client.Agent(in.Agent).Inbox(ctx) {
		return decode[task](must(m, err).Payload).Number
	}
	return nil
}

func (h node) transfer(ctx context.Context, in input, n int) any {
	must(client.TransactJSON(ctx, h.client, client.Txn{}, map[string]edit{in.Agent: in.Edits[n], in.Partner: in.Edits[n]}))
	return nil
}

func (h node) save(ctx context.Context, in input) call {
	a := h.client.Agent(in.Agent)
	s := must(client.RestoreJSON[state](ctx, a))
	return func(n int) any {
		s.apply(in.Edits[n])
		return must(client.SaveJSON(ctx, a, s)).Number
	}
}

func (h node) saveAll(ctx context.Context, in input) call {
	agents := []*client.Agent{h.client.Agent(in.Agent), h.client.Agent(in.Partner)}
	states := make([]state, len(agents))
	for i, a := range agents {
		states[i] = must(client.RestoreJSON[state](ctx, a))
	}
	return func(n int) any {
		saves := make([]client.Saving, len(agents))
		for i, a := range agents {
			states[i].apply(in.Edits[n])
			saves[i] = client.SaveOf(a, must(json.Marshal(states[i])), client.ContentType("application/json"))
		}
		return len(must(h.client.SaveAll(ctx, saves...)))
	}
}

func (h node) erase(ctx context.Context, in input, n int) any {
	for i := range in.Size {
		must(erasure.Erase(ctx, h.client, fmt.Sprintf("%s/%d/%d", in.Prefix, n, i)))
	}
	return nil
}

func (h node) effect(ctx context.Context, in input) call {
	a := h.client.Agent(in.Agent)
	run := func(context.Context, string) (string, error) { return in.Text, nil }
	return func(n int) any {
		return must(client.EffectJSON(ctx, a, fmt.Sprint("effect-", n), hawser.OnUnknownAsk, run))
	}
}

func (h node) lock(ctx context.Context, in input, n int) any {
	check(must(h.client.Lock(ctx, in.Agent)).Release(ctx))
	return n
}

func (h node) watch(ctx context.Context, in input) call {
	save := h.save(ctx, in)
	events := h.events(ctx, in, hawser.EventVersionSaved)
	return func(n int) any {
		save(n)
		return (<-events).Number
	}
}
