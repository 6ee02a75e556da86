// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client"
)

// servers has a function for each state type. The types follow GO_FIELDS and GO_EDITS in program.py.
var servers = []func(context.Context, *client.Client, *program, world) error{
	serve[first], serve[withNote], serve[withThirdStatus], serve[withVisits],
	serve[reordered], serve[renamed], serve[moved], serve[withoutNote],
}

// first is the oldest state. The profile is a pointer, so that an old build can change it and keep its new fields.
type first struct {
	Count   int         `json:"count"`
	Status  twoStatuses `json:"status"`
	Profile *profile    `json:"profile"`
	Tags    []int       `json:"tags"`
	Log     []int       `json:"log"`
}

type withNote struct {
	Count   int         `json:"count"`
	Status  twoStatuses `json:"status"`
	Profile *profile    `json:"profile"`
	Tags    []int       `json:"tags"`
	Note    string      `json:"note"`
	Log     []int       `json:"log"`
}

type withThirdStatus struct {
	Count   int           `json:"count"`
	Status  threeStatuses `json:"status"`
	Profile *profile      `json:"profile"`
	Tags    []int         `json:"tags"`
	Note    string        `json:"note"`
	Log     []int         `json:"log"`
}

type withVisits struct {
	Count   int                `json:"count"`
	Status  threeStatuses      `json:"status"`
	Profile *profileWithVisits `json:"profile"`
	Tags    []int              `json:"tags"`
	Note    string             `json:"note"`
	Log     []int              `json:"log"`
}

type reordered struct {
	Profile *profileWithVisits `json:"profile"`
	Note    string             `json:"note"`
	Tags    []int              `json:"tags"`
	Status  threeStatuses      `json:"status"`
	Count   int                `json:"count"`
	Log     []int              `json:"log"`
}

type renamed struct {
	Profile *profileWithVisits `json:"profile"`
	Note    string             `json:"note"`
	Tags    []int              `json:"tags"`
	Status  threeStatuses      `json:"status"`
	Count   int                `json:"count_new"`
	Log     []int              `json:"log"`
}

type moved struct {
	Profile *profileWithTags `json:"profile"`
	Note    string           `json:"note"`
	Status  threeStatuses    `json:"status"`
	Count   int              `json:"count_new"`
	Log     []int            `json:"log"`
}

type withoutNote struct {
	Profile *profileWithTags `json:"profile"`
	Status  threeStatuses    `json:"status"`
	Count   int              `json:"count_new"`
	Log     []int            `json:"log"`
}

type profile struct {
	Name string `json:"name"`
}

type profileWithVisits struct {
	Name   string `json:"name"`
	Visits int    `json:"visits"`
}

type profileWithTags struct {
	Visits int    `json:"visits"`
	Tags   []int  `json:"tags"`
	Name   string `json:"name"`
}

// twoStatuses and threeStatuses are enums that reject an unknown value. The empty string is the default.
type (
	twoStatuses   string
	threeStatuses string
)

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *twoStatuses) UnmarshalText(text []byte) error { return setEnum(s, text, "", "v1") }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *threeStatuses) UnmarshalText(text []byte) error { return setEnum(s, text, "", "v1", "v2") }

func setEnum[E ~string](e *E, text []byte, values ...E) error {
	if !slices.Contains(values, E(text)) {
		return fmt.Errorf("status %q is none of %q", text, values)
	}
	*e = E(text)
	return nil
}

// newState returns a state with an empty profile.
func newState[S any]() *S {
	state := new(S)
	_ = json.Unmarshal([]byte(`{"profile":{}}`), state) // every state type has that field
	return state
}

// set assigns the field of state that has a dotted JSON path. It fails if the type has no such field.
func set(state any, path string, value any) error {
	patch := map[string]any{}
	record, name := locate(patch, path)
	record[name] = value
	data, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	return decoder.Decode(state)
}

// locate returns the record and the name of the field with a dotted path. It adds missing records.
func locate(record map[string]any, path string) (map[string]any, string) {
	name, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		return record, name
	}
	inner, ok := record[name].(map[string]any)
	if !ok {
		inner = map[string]any{}
		record[name] = inner
	}
	return locate(inner, rest)
}

// migration returns a function that moves fields to new paths, or drops them if the new path is empty.
func migration(moves [][2]string) func([]byte) ([]byte, error) {
	return func(data []byte) ([]byte, error) {
		var state map[string]any
		if err := json.Unmarshal(data, &state); err != nil {
			return nil, err
		}
		for _, move := range moves {
			record, name := locate(state, move[0])
			value, ok := record[name]
			delete(record, name)
			if ok && move[1] != "" {
				record, name = locate(state, move[1])
				record[name] = value
			}
		}
		return json.Marshal(state)
	}
}
