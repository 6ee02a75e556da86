// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command client is the Go client of tests/network. See Client in conftest.py for its protocol.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser/client"
)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	cfg.OnlyEndpoints = true // the advertised addresses would bypass the test's proxies
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	save := c.Agent(rand.Text()).Save
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		switch commands.Text() {
		case "save":
			_, err = save(ctx, []byte(rand.Text()))
		case "burst":
			err = burst(ctx, c)
		case "claim":
			own, err := c.Agent(rand.Text()).Claim(ctx)
			if err != nil {
				return err
			}
			save = own.Save
		}
		if err != nil {
			return err
		}
		fmt.Println("ok")
	}
	return nil
}

func burst(ctx context.Context, c *client.Client) error {
	var saves errgroup.Group
	for range 8 {
		saves.Go(func() error {
			_, err := c.Agent(rand.Text()).Save(ctx, []byte("1"))
			return err
		})
	}
	return saves.Wait()
}
