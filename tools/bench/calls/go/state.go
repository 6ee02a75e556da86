// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "slices"

// input is the input of one row at one size. ../python/protocol.py documents its fields.
type input struct {
	Prefix  string            `json:"prefix"`
	Agent   string            `json:"agent"`
	Partner string            `json:"partner"`
	Size    int               `json:"size"`
	Edits   []edit            `json:"edits"`
	Text    string            `json:"text"`
	Served  bool              `json:"served"`
	Votes   bool              `json:"votes"`
	SQL     map[string]string `json:"sql"`
}

type state struct {
	Step     int               `json:"step"`
	Messages []message         `json:"messages"`
	Records  map[string]record `json:"records"`
}

type message struct {
	Role      string     `json:"role"`
	Content   string     `json:"content"`
	ToolCalls []toolCall `json:"tool_calls,omitempty"`
}

type toolCall struct {
	ID        string         `json:"id"`
	Name      string         `json:"name"`
	Arguments map[string]any `json:"arguments"`
}

type record struct {
	Seen int    `json:"seen"`
	Note string `json:"note"`
}

// edit is the change that one call makes to a state.
type edit struct {
	Splices []splice       `json:"splices"`
	Seen    map[string]int `json:"seen"`
}

type splice struct {
	At     int       `json:"at"`
	Remove int       `json:"remove"`
	Insert []message `json:"insert"`
}

// task is a message of a backlog.
type task struct {
	Number int    `json:"number"`
	Text   string `json:"text"`
}

// apply changes the state in place.
func (s *state) apply(e edit) {
	s.Step++
	for _, sp := range e.Splices {
		s.Messages = slices.Replace(s.Messages, sp.At, sp.At+sp.Remove, sp.Insert...)
	}
	for key, seen := range e.Seen {
		r := s.Records[key]
		r.Seen = seen
		s.Records[key] = r
	}
}
