// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"os"
	"reflect"

	"github.com/jackc/pgx/v5"
)

// postgres makes the calls that have a counterpart in PostgreSQL. pgx prepares the statements.
type postgres struct{ conn *pgx.Conn }

func postgresOperations(ctx context.Context) map[string]operation {
	p := postgres{must(pgx.Connect(ctx, os.Getenv("POSTGRES_URL")))}
	return map[string]operation{
		"turn":   each(p.turn),
		"step":   p.save,
		"save":   p.save,
		"update": each(func(ctx context.Context, in input, n int) any { return p.save(ctx, in)(n) }),
		"load":   each(func(ctx context.Context, in input, _ int) any { return p.load(ctx, in.SQL["load"], in.Agent) }),
		"load-old": each(func(ctx context.Context, in input, n int) any {
			return p.load(ctx, in.SQL["load-version"], in.Agent, len(in.Edits)-n)
		}),
		"diff":     each(p.diff),
		"versions": each(func(ctx context.Context, in input, _ int) any { return p.count(ctx, in.SQL["versions"], in.Agent) }),
		"list":     each(func(ctx context.Context, in input, _ int) any { return p.count(ctx, in.SQL["list"], in.Prefix) }),
		"list-tag": each(func(ctx context.Context, in input, _ int) any { return p.count(ctx, in.SQL["list-tag"], in.Prefix) }),
		"send": each(func(ctx context.Context, in input, _ int) any {
			must(p.conn.Exec(ctx, in.SQL["send"], in.Agent, must(json.Marshal(in.Text))))
			return nil
		}),
	}
}

func (p postgres) load(ctx context.Context, query string, args ...any) state {
	var data []byte
	check(p.conn.QueryRow(ctx, query, args...).Scan(&data))
	return decode[state](data)
}

// count decodes the rows of a query, and returns their number.
func (p postgres) count(ctx context.Context, query string, args ...any) int {
	values := func(row pgx.CollectableRow) ([]any, error) { return row.Values() }
	return len(must(pgx.CollectRows(must(p.conn.Query(ctx, query, args...)), values)))
}

func (p postgres) turn(ctx context.Context, in input, n int) any {
	must(p.conn.Exec(ctx, in.SQL["send"], in.Agent, must(json.Marshal(in.Edits[n]))))
	var number int
	var payload, data []byte
	check(p.conn.QueryRow(ctx, in.SQL["claim"], in.Agent).Scan(&number, &payload, &data))
	s := decode[state](data)
	s.apply(decode[edit](payload))
	must(p.conn.Exec(ctx, in.SQL["finish"], in.Agent, number, must(json.Marshal(s))))
	return nil
}

func (p postgres) save(ctx context.Context, in input) call {
	s := p.load(ctx, in.SQL["load"], in.Agent)
	return func(n int) any {
		s.apply(in.Edits[n])
		must(p.conn.Exec(ctx, in.SQL["save"], in.Agent, must(json.Marshal(s))))
		return nil
	}
}

// diff returns the number of fields that differ between two neighbouring versions.
func (p postgres) diff(ctx context.Context, in input, n int) any {
	old := p.load(ctx, in.SQL["load-version"], in.Agent, n+1)
	current := p.load(ctx, in.SQL["load-version"], in.Agent, n+2)
	changed := 0
	for _, pair := range [][2]any{{old.Step, current.Step}, {old.Messages, current.Messages}, {old.Records, current.Records}} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			changed++
		}
	}
	return changed
}
