// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os/exec"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// maxAttaches limits the attempts to reach a node that exits right after each attach.
const maxAttaches = 3

// Folder is a client's handle for a folder. It is safe for concurrent use, and needs no closing.
type Folder struct {
	program, url string
	node         atomic.Pointer[Node] // the node that the most recent attach command reported
}

// Open starts the node of the folder at url with the given hawser program, unless the node is
// running. It creates the folder if necessary.
func Open(ctx context.Context, program, url string) (*Folder, error) {
	path, err := Path(url, "")
	if err != nil {
		return nil, err
	}
	f := &Folder{program: program, url: Scheme + path}
	if err := f.attach(ctx); err != nil {
		return nil, err
	}
	return f, nil
}

// URL returns the folder's URL with an absolute path.
func (f *Folder) URL() string { return f.url }

// Node returns the most recently obtained description of the node that serves the folder.
func (f *Folder) Node() Node { return *f.node.Load() }

// attach runs the hawser program's attach command, which finds or starts the folder's node, and
// stores the node's description.
func (f *Folder) attach(ctx context.Context) error {
	args := []string{Command, "attach"}
	if f.node.Load() != nil {
		args = append(args, "--existing")
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, f.program, append(args, f.url)...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	var result struct {
		Node
		Problem
	}
	switch {
	case ctx.Err() != nil:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "open", Key: f.url, Err: ctx.Err()}
	case cmd.ProcessState == nil:
		return Invalidf("cannot start the program that %s needs: %v", f.url, err)
	case json.Unmarshal(output, &result) != nil:
		return Invalidf("%s cannot open %s; upgrade that program (%v: %.200q)", f.program, f.url, cmd.ProcessState, stderr.String())
	case result.Code != "":
		return result.Err()
	}
	f.node.Store(&result.Node)
	return nil
}

// Hold returns the running node, and a connection that keeps it running. It restarts the node if
// necessary. A read from the connection blocks until the node exits.
func (f *Folder) Hold(ctx context.Context) (Node, net.Conn, error) {
	for attaches := 0; ; attaches++ {
		node := f.Node()
		conn, err := node.Connect(ctx)
		if err == nil || attaches == maxAttaches {
			return node, conn, err
		}
		if err := f.attach(ctx); err != nil {
			return Node{}, nil, err
		}
	}
}

// Configure returns cfg with the folder's address and token instead of its own addresses and
// credentials. A client with this configuration keeps the node running from its first call until it
// is closed, and restarts the node when it dies.
func (f *Folder) Configure(cfg client.Config) client.Config {
	node := f.Node()
	cfg.Endpoints, cfg.OnlyEndpoints, cfg.Cluster = []string{node.Endpoint}, true, ""
	cfg.Token, cfg.TLS, cfg.Files = node.Token, nil, client.Files{}
	cfg.DialOptions = append([]grpc.DialOption{grpc.WithContextDialer(f.dial), grpc.WithIdleTimeout(0)}, cfg.DialOptions...)
	return cfg
}

// dial connects to the node's current address, which may differ from the configured address.
func (f *Folder) dial(ctx context.Context, _ string) (net.Conn, error) {
	node, hold, err := f.Hold(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", node.Endpoint)
	if err != nil {
		return nil, errors.Join(err, hold.Close())
	}
	return heldConn{conn, hold}, nil
}

// heldConn is a connection to a node that keeps the node running.
type heldConn struct {
	net.Conn
	hold net.Conn
}

// Close implements net.Conn.
func (c heldConn) Close() error { return errors.Join(c.Conn.Close(), c.hold.Close()) }
