// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command client is the Go program of tests/interruptions. See Process in play.py for its protocol.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run takes the name of a function, the timeout and the TTL in seconds, and the address of the gate.
func run(ctx context.Context, args []string) error {
	function, ok := functions[args[0]]
	if !ok {
		return fmt.Errorf("there is no function %s", args[0])
	}
	timeout, timeoutErr := time.ParseDuration(args[1] + "s")
	ttl, ttlErr := time.ParseDuration(args[2] + "s")
	cfg, err := client.ConfigFromEnv()
	if err := errors.Join(err, timeoutErr, ttlErr); err != nil {
		return err
	}
	cfg.OnlyEndpoints = true // the advertised addresses would bypass the test's proxies
	cfg.RequestTimeout = timeout
	cfg.DialOptions = gate(args[3]).options()
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	p := &program{db: c, a: c.Agent("a"), timeout: timeout, ttl: ttl, calls: map[string]int{}}
	input := bufio.NewScanner(os.Stdin)
	for _, f := range []func(*program, context.Context) (any, error){function, (*program).nextWrite} {
		if err := p.report(f(p, ctx)); err != nil {
			return err
		}
		input.Scan()
	}
	return nil
}

func (p *program) report(result any, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	outcome := map[string]any{"result": result, "calls": p.calls}
	if err != nil {
		code := strings.ReplaceAll(hawser.CodeOf(err).String(), " ", "_")
		outcome = map[string]any{"error": code, "text": err.Error()}
	}
	return json.NewEncoder(os.Stdout).Encode(outcome)
}
