// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/unknown"
)

// Codec encodes and decodes an agent's state. It must be safe for concurrent use.
//
// A save fails with hawser.ErrInvalid if a restore would not return some of the state's data, such as that of
// an unexported field. With a codec other than [JSON], each save decodes its state to find out. The tag
// `json:"-"` marks a field that is meant to be lost, with any codec. Do not keep a cache in such a field:
// it survives a commit during a step's wait, and is then stale.
type Codec interface {
	Encode(state any) ([]byte, error)
	// Decode decodes data into the value that state points to.
	Decode(data []byte, state any) error
	// ContentType returns the content type that is recorded with each version.
	ContentType() string
}

// JSON is the default codec. When decoding, it ignores unknown fields. [Run], [RunPool] and [Serve]
// keep those fields in the saved state; with another codec they do not. It decodes numbers as
// client.DecodeJSON does.
var JSON Codec = jsonCodec{}

type jsonCodec struct{}

func (jsonCodec) Encode(state any) ([]byte, error)    { return json.Marshal(state) }
func (jsonCodec) Decode(data []byte, state any) error { return exact.Unmarshal(data, state) }
func (jsonCodec) ContentType() string                 { return "application/json" }

// Migration converts an encoded state from one schema to another. Migrate may be called more than
// once for the same data, and must not retain data.
type Migration struct {
	From, To string
	Migrate  func(data []byte) ([]byte, error)
}

// withStateDefaults completes and validates the fields that define the state. op names the caller.
func (c *Config[S]) withStateDefaults(op string) error {
	if c.New == nil {
		c.New = func() *S { return new(S) }
	}
	if c.Codec == nil {
		c.Codec = JSON
	}
	for i, m := range c.Migrations {
		if m.Migrate == nil || m.From == m.To {
			return hawser.Errorf(hawser.CodeInvalid, op, c.Name, "migration %d, from schema %q to %q, needs a Migrate function and two different schemas", i, m.From, m.To)
		}
	}
	return nil
}

// SchemaError reports an intact version that this build leaves unchanged, because a newer build or
// another program wrote it. No migration converts the version's schema, the version does not decode,
// or a step has made the place of an unknown field ambiguous.
type SchemaError struct {
	Agent        string
	Version      uint64
	Schema, Want string
	// Err is the reason, or nil if a migration is missing.
	Err error
}

// Unwrap returns Err.
func (e *SchemaError) Unwrap() error { return e.Err }

// Error implements error.
func (e *SchemaError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("agent %q: version %d: %v", e.Agent, e.Version, e.Err)
	}
	return fmt.Sprintf("agent %q: version %d has schema %q, and there is no migration to schema %q; register a migration, or run the build that wrote the version",
		e.Agent, e.Version, e.Schema, e.Want)
}

// badStateError reports a state that this build fully understands, and that Config.Check rejects.
type badStateError struct{ error }

// Unwrap returns the cause.
func (e badStateError) Unwrap() error { return e.error }

// migrationPath returns the shortest chain of migrations from one schema to another, and reports
// whether a chain exists.
func migrationPath(migrations []Migration, from, to string) ([]Migration, bool) {
	type way struct {
		at    string
		steps []Migration
	}
	seen := map[string]bool{from: true}
	for ways := []way{{at: from}}; len(ways) > 0; ways = ways[1:] {
		w := ways[0]
		if w.at == to {
			return w.steps, true
		}
		for _, m := range migrations {
			if m.From == w.at && !seen[m.To] {
				seen[m.To] = true
				ways = append(ways, way{m.To, append(slices.Clip(w.steps), m)})
			}
		}
	}
	return nil, false
}

// decoded is a state, and the stored fields that its type lacks.
type decoded[S any] struct {
	state   *S
	unknown *unknown.Fields
}

// decode migrates, decodes and checks the content of a version. Its error is a badStateError or a
// *SchemaError. k may be nil.
func decode[S any](cfg *Config[S], k *keptState, version uint64, schema string, data []byte) (d decoded[S], err error) {
	steps, ok := migrationPath(cfg.Migrations, schema, cfg.Schema)
	if !ok {
		return d, &SchemaError{Agent: cfg.Name, Version: version, Schema: schema, Want: cfg.Schema}
	}
	foreign := func(problem string, err error) error {
		err = fmt.Errorf("%s: %w; run the program that wrote it, or add a migration", problem, err)
		return &SchemaError{Agent: cfg.Name, Version: version, Schema: schema, Want: cfg.Schema, Err: err}
	}
	for _, m := range steps {
		if data, err = m.Migrate(data); err != nil {
			return d, foreign(fmt.Sprintf("it is intact, but this build cannot migrate it from schema %q to %q", m.From, m.To), err)
		}
	}
	if d, err = decodeState[S](cfg.Codec, k, data); err != nil {
		return d, foreign("it is intact, but this build cannot decode it", err)
	}
	if cfg.Check != nil {
		err = cfg.Check(d.state)
	}
	switch {
	case err == nil:
		return d, nil
	case d.unknown.HasUnknown():
		return d, foreign("it has fields that this build does not know, and the check rejected the state", err)
	}
	return d, badStateError{fmt.Errorf("check: %w", err)}
}
