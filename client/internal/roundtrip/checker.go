// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package roundtrip warns of the parts of a state or payload that decoding would not return.
//
// Three checks complement each other. A scan of the type finds unexported fields before they have a
// value. A walk of each saved value checks the contents of its interfaces. Now and then a saved value
// is decoded and compared, which finds the losses of any codec. With JSON, it must also have the same
// encoding afterwards. A payload is compared every time.
package roundtrip

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/bits"
	"reflect"
	"sync"

	"github.com/hawserdb/hawser/internal/config"
)

const (
	// maxWarnings limits the warnings of one Checker.
	maxWarnings = 100
	// maxCompared is the size of the largest state that is decoded for a comparison.
	maxCompared = 4 << 20
	// maxDepth limits the nesting that is checked. A field that the codec ignores may contain a cycle.
	maxDepth = 64
)

const (
	unexported = "the field is unexported; export it, or tag it `json:\"-\"` if it is meant to be lost and is not a cache"
	rounded    = "an integer in an interface is restored as a float64, which changes this value; use a typed field or a string"
	dropped    = "the value is missing after it was encoded and decoded; check the field's name, tag and methods, or tag it `json:\"-\"` if it is meant to be lost"
	noMethod   = "the field is unexported, and its type has no method to decode it, or encodes it only through a pointer; add UnmarshalJSON, or use a pointer"
	invalid    = "the string is not valid UTF-8; use []byte"
	changed    = "the value differs after it was encoded and decoded; make the type's MarshalJSON and UnmarshalJSON agree, or use json.RawMessage"
	rewritten  = "the response loses its original JSON; pass json.RawMessage(response.RawJSON())"
	edited     = "an edited response loses the members that its type has no field for; edit the response after it is decoded"
)

// Checker logs each loss once. The zero value is ready to use, and is safe for concurrent use. A nil
// Checker checks nothing.
type Checker struct {
	// Sampler limits the comparisons of large states, and may be shared with other Checkers. If it is nil,
	// there is no limit.
	Sampler *Sampler

	mu     sync.Mutex
	saves  map[reflect.Type]uint64
	warned map[place]bool
}

// place is a field of a type of state or payload.
type place struct {
	op    string // empty for a state
	state reflect.Type
	field string
}

// State is an agent's state in both forms.
type State struct {
	Agent string
	Value any
	Data  []byte
	// Decode is the decoder of Data, or nil for encoding/json.
	Decode func(data []byte, state any) error
}

// decodeInto decodes a copy of the data. A decoder's panic must not fail the save that is being checked.
func (s State) decodeInto(state any) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	if s.Decode == nil {
		return json.Unmarshal(s.Data, state)
	}
	return s.Decode(bytes.Clone(s.Data), state)
}

// Saved checks a state that has just been encoded.
func (c *Checker) Saved(log *slog.Logger, s State) {
	value := reflect.ValueOf(s.Value)
	if c == nil || !value.IsValid() {
		return
	}
	w := c.newWalker(log, s)
	if s.Decode == nil {
		w.inspect(value, false)
	}
	if value = reflect.Indirect(value); !value.IsValid() || len(s.Data) > maxCompared || !c.isDue(value.Type()) {
		return
	}
	if c.Sampler.allows(value.Type(), len(s.Data)) {
		w.decodeAndCompare(value, s)
	}
}

// Payload is a message, a question, an answer, a transaction's payload or an effect's result, in both
// forms. Op and Key describe the operation.
type Payload struct {
	Op, Key string
	Value   any
	Data    []byte
}

// Encoded checks a payload that has just been encoded as JSON.
func (c *Checker) Encoded(log *slog.Logger, p Payload) {
	value := reflect.Indirect(reflect.ValueOf(p.Value))
	if c == nil || !value.IsValid() {
		return
	}
	t := value.Type()
	w := &walker{isJSON: true, isPayload: true, onLoss: func(at path, reason string) {
		if c.isNew(place{op: p.Op, state: t, field: at.fields()}) {
			log.Warn("decoding does not return a part of the value", "op", p.Op, "key", p.Key, "type", t.String(), "field", at.from("value"), "reason", reason)
		}
	}}
	w.inspect(value, false)
	w.decodeAndCompare(value, State{Data: p.Data})
}

func (w *walker) decodeAndCompare(value reflect.Value, s State) {
	restored := reflect.New(value.Type())
	if err := s.decodeInto(restored.Interface()); err != nil {
		w.report("the saved value cannot be decoded: " + config.RedactError(err.Error()))
		return
	}
	if w.compared == nil {
		w.compared = map[uintptr]bool{}
	}
	w.compare(value, restored.Elem())
	if shape := shapeOf(value.Type()); w.isJSON && (shape.hasMethod || shape.hasResponse) {
		w.compareEncodings(value, restored.Elem(), s.Data)
	}
}

// Restored checks whether decoding has changed an integer. s.Value must be a pointer.
func (c *Checker) Restored(log *slog.Logger, s State) {
	t := reflect.TypeOf(s.Value).Elem()
	if c == nil || s.Decode != nil || !shapeOf(t).hasInterface || !hasInexactInteger(s.Data) {
		return
	}
	exact, decoder := reflect.New(t), json.NewDecoder(bytes.NewReader(s.Data))
	decoder.UseNumber()
	if decoder.Decode(exact.Interface()) == nil {
		c.newWalker(log, s).walk(exact, false)
	}
}

// isDue counts a save, and reports whether it is the 1st, 2nd, 4th, 8th and so on of its type.
func (c *Checker) isDue(t reflect.Type) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.saves == nil {
		c.saves = map[reflect.Type]uint64{}
	}
	c.saves[t]++
	return bits.OnesCount64(c.saves[t]) == 1
}

// IsFirst reports whether c gets the combination of op and t for the first time, and may log another
// warning. It lets a caller's own check share the limits of c.
func (c *Checker) IsFirst(op string, t reflect.Type) bool {
	return c != nil && c.isNew(place{op: op, state: t})
}

// isNew records a loss, and reports whether to log it.
func (c *Checker) isNew(p place) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.warned[p] || len(c.warned) == maxWarnings {
		return false
	}
	if c.warned == nil {
		c.warned = map[place]bool{}
	}
	c.warned[p] = true
	return true
}

func (c *Checker) newWalker(log *slog.Logger, s State) *walker {
	t := reflect.TypeOf(s.Value)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return &walker{isJSON: s.Decode == nil, onLoss: func(at path, reason string) {
		if c.isNew(place{state: t, field: at.fields()}) {
			log.Warn("a restore does not return a part of the state", "agent", s.Agent, "type", t.String(), "field", at.from("state"), "reason", reason)
		}
	}}
}
