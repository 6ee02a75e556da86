// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package folder connects to a node that runs on a local folder, so that a program needs no server.
//
//	c, err := folder.Dial(ctx, "file:agents.hawser", client.Config{})
//
// The node is a separate process of the hawser program, which must be in $HAWSER_BINARY or on PATH.
// The first client starts the node, and later clients share it. A client restarts the node if it
// dies. The node exits a minute after its last client.
package folder

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/fileurl"
)

// Dial returns a client for url.
//
// For file:PATH it creates the folder and starts its node if necessary, and waits until the node is
// ready or ctx ends. The addresses and credentials in cfg are ignored. Errors match
// hawser.ErrInvalid if the folder or the program is unusable, hawser.ErrStorageFull, or
// hawser.ErrUnavailable.
//
// Any other url lists the client addresses of a cluster, separated by commas, and Dial is then like
// [client.Dial]. An empty url selects cfg.Endpoints, which [client.ConfigFromEnv] sets to a folder if
// $HAWSER_URL names one.
func Dial(ctx context.Context, url string, cfg client.Config) (*client.Client, error) {
	if url == "" && len(cfg.Endpoints) == 1 && fileurl.Is(cfg.Endpoints[0]) {
		url = cfg.Endpoints[0]
	}
	if !fileurl.Is(url) {
		if url != "" {
			cfg.Endpoints = config.Addresses(url)
		}
		return client.Dial(cfg)
	}
	program, err := exec.LookPath(cmp.Or(config.Text(os.Getenv("HAWSER_BINARY")), "hawser")) //nolint:forbidigo // HAWSER_BINARY is a documented setting of this package
	if err == nil {
		program, err = filepath.Abs(program)
	}
	if err != nil {
		return nil, folder.Invalidf("%s needs the hawser program; put it on PATH or set $HAWSER_BINARY (%v)", url, err)
	}
	f, err := folder.Open(ctx, program, url)
	if err != nil {
		return nil, err
	}
	c, err := client.Dial(f.Configure(cfg))
	if err != nil {
		return nil, err
	}
	if err := c.Ready(ctx); err != nil { // opens the connection that keeps the node running
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}
