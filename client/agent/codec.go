// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Codec encodes and decodes an agent's state. It must be safe for concurrent use.
type Codec interface {
	Encode(state any) ([]byte, error)
	// Decode decodes data into the value that state points to.
	Decode(data []byte, state any) error
	// ContentType returns the content type that is recorded with each version.
	ContentType() string
}

// JSON is the default codec. When decoding, it ignores unknown fields.
var JSON Codec = jsonCodec{}

type jsonCodec struct{}

func (jsonCodec) Encode(state any) ([]byte, error)    { return json.Marshal(state) }
func (jsonCodec) Decode(data []byte, state any) error { return json.Unmarshal(data, state) }
func (jsonCodec) ContentType() string                 { return "application/json" }

// Migration converts an encoded state from one schema to another. Migrate may be called more than
// once for the same data, and must not retain data.
type Migration struct {
	From, To string
	Migrate  func(data []byte) ([]byte, error)
}

// SchemaError reports a version whose schema no migration converts to the schema of this build. A
// newer build or another program wrote the version.
type SchemaError struct {
	Agent        string
	Version      uint64
	Schema, Want string
}

// Error implements error.
func (e *SchemaError) Error() string {
	return fmt.Sprintf("agent %q: version %d has schema %q, and there is no migration to schema %q; register a migration, or run the build that wrote the version",
		e.Agent, e.Version, e.Schema, e.Want)
}

// badStateError reports content that is intact but that the agent cannot resume from.
type badStateError struct{ error }

// Unwrap returns the cause.
func (e badStateError) Unwrap() error { return e.error }

func badState(what string, err error) error { return badStateError{fmt.Errorf("%s: %w", what, err)} }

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

// decode migrates, decodes and checks the content of a version. Its error is a badStateError or a
// *SchemaError.
func decode[S any](cfg *Config[S], version uint64, schema string, data []byte) (*S, error) {
	steps, ok := migrationPath(cfg.Migrations, schema, cfg.Schema)
	if !ok {
		return nil, &SchemaError{Agent: cfg.Name, Version: version, Schema: schema, Want: cfg.Schema}
	}
	for _, m := range steps {
		var err error
		if data, err = m.Migrate(data); err != nil {
			return nil, badState(fmt.Sprintf("migrate from schema %q to %q", m.From, m.To), err)
		}
	}
	state := new(S)
	if err := cfg.Codec.Decode(data, state); err != nil {
		return nil, badState("decode", err)
	}
	if cfg.Check == nil {
		return state, nil
	}
	if err := cfg.Check(state); err != nil {
		return nil, badState("check", err)
	}
	return state, nil
}
