// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"net"
)

// world is the test's server, which records the reports of steps and may delay its responses.
type world struct{ address, worker string }

// report is one message to the world. attempts.py handles it.
type report struct {
	Kind    string `json:"kind"`
	Worker  string `json:"worker"`
	Agent   string `json:"agent"`
	Cause   string `json:"cause"`
	Step    string `json:"step"`
	Receipt int64  `json:"receipt"`
	Index   int    `json:"index"`
	Value   any    `json:"value"`
}

// send sends a report, and decodes the response into response unless that is nil. It returns early if
// ctx ends.
func (w world) send(ctx context.Context, r report, response any) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", w.address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	r.Worker = w.worker
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return err
	}
	if response == nil {
		response = new(any)
	}
	return json.NewDecoder(conn).Decode(response)
}
