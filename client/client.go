// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/config"
)

// Client reaches one cluster. Make one a process with [Dial] and share it.
type Client struct {
	cfg Config
	*shared

	// senders are those of [Client.Send].
	senders *senders
	// borrowed: what is shared belongs to the client that [Client.As] was called on.
	borrowed bool
}

// shared belongs to a client and to those that [Client.As] has made of it.
type shared struct {
	*conn

	cache   *cache
	renewer *renewer
	effects effectGate
	// receipts outlive claims: the next owner may be this client again.
	receipts receipts
}

// Dial returns a client for the cluster at cfg.Endpoints. It does not wait:
// connections are made when they are needed, and [Client.Ready] tells whether
// the cluster answers. Errors match hawser.ErrInvalid.
func Dial(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	var err error
	if cfg.Token, err = config.Token(cfg.Token); err != nil {
		return nil, configError("Token", err.Error())
	}
	cfg.inherited = inheritedFence(cfg.Fence)
	if cfg.trusted != cfg.TLS && cfg.trusted != nil {
		cfg.Files.CA = ""
	}
	if err := cfg.readFiles(); err != nil {
		return nil, err
	}
	conn, err := newConn(cfg)
	if err != nil {
		return nil, err
	}
	cfg.Token = "" // only the connections need it, and fmt prints the fields of a Client
	c := &Client{cfg: cfg, shared: &shared{conn: conn, cache: newCache(cfg.MaxCachedBytes)}}
	c.renewer, c.senders = newRenewer(c), newSenders(c)
	c.moved = c.renewer.loseAll
	return c, nil
}

// As returns a client for agents of another namespace, which saves under another instance;
// empty means those of c. It shares all else with c: connections, copies of states, leases.
// Closing it ends only the sessions of its messages, and it is of no use once c is closed.
// Errors match hawser.ErrInvalid.
func (c *Client) As(namespace, instance string) (*Client, error) {
	cfg := c.cfg
	cfg.Namespace, cfg.Instance = cmp.Or(namespace, cfg.Namespace), cmp.Or(instance, cfg.Instance)
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	other := &Client{cfg: cfg, shared: c.shared, borrowed: true}
	other.senders = newSenders(other)
	return other, nil
}

// Close gives back what the client holds, for which it waits a moment, and closes all
// connections. Calls that are under way end: with an unknown
// outcome if they had sent a write, as canceled otherwise, and so do all later
// ones. Closing again does nothing. It returns nil.
func (c *Client) Close() error {
	c.senders.close()
	if c.borrowed {
		return nil
	}
	c.renewer.close()
	c.disconnect()
	return nil
}

// Agent returns a new handle for an agent of the client's namespace. Nothing
// is sent; an invalid name makes every call of the handle fail with
// hawser.ErrInvalid. Handles are independent of each other: each has its own
// idea of the head. Under "hawser agent run" the value of HAWSER_AGENT names the
// command's agent, although it begins with the namespace.
func (c *Client) Agent(name string) *Agent {
	local := c.local(name)
	id, err := hawser.NewAgentID(c.cfg.Namespace, local)
	a := &Agent{client: c, id: id, err: err, turn: make(chan struct{}, 1)}
	if err == nil && c.cfg.Fence.Resource == claimOf(id).String() {
		a.token = c.cfg.Fence.Token
	}
	if local != name {
		a.token, a.isInherited = c.cfg.inherited.Token, true
	}
	return a
}

// Namespace returns the namespace of the client's agents.
func (c *Client) Namespace() string { return c.cfg.Namespace }

// Instance returns the id under which the client saves.
func (c *Client) Instance() string { return c.cfg.Instance }

// Generation returns that of the newest answer, 0 before the first.
func (c *Client) Generation() hawser.Generation { return hawser.Generation(c.generation.Load()) }

// Cluster returns a handle to see and change the set of nodes.
func (c *Client) Cluster() *Cluster { return &Cluster{client: c} }

const readyPoll = 50 * time.Millisecond

// Ready waits until a node answers that it can serve: it knows a leader and
// has caught up. Only ctx bounds it. Its error matches hawser.ErrUnavailable
// and ctx's error, and says what the nodes answered last.
func (c *Client) Ready(ctx context.Context) error {
	var last string
	ticker := time.NewTicker(readyPoll)
	defer ticker.Stop()
	for {
		attempt, cancel := context.WithTimeout(ctx, baseAttempt)
		status, err := c.status(attempt)
		cancel()
		switch {
		case err == nil && status.GetReady():
			return nil
		case err == nil:
			last = fmt.Sprintf("%s is not ready: %s", cmp.Or(status.GetSelf().GetId(), "the node"), status.GetReason())
		case errors.Is(err, errClosed):
			return err
		case last == "" || ctx.Err() == nil: // what ctx has cut short knows less than the answer before
			last = err.Error()
		}
		select {
		case <-ctx.Done():
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "ready", Msg: last, Err: ctx.Err()}
		case <-ticker.C:
		}
	}
}

func (c *conn) status(ctx context.Context) (*hawserv1.StatusResponse, error) {
	return hawserv1.NewClusterClient(&call{conn: c, op: "status", aboutNode: true}).Status(ctx, &hawserv1.StatusRequest{})
}
