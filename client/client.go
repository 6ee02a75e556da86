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
	"github.com/hawserdb/hawser/client/internal/cpugate"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/internal/config"
)

// Client is a client of one cluster. Create one per process with [Dial] and share it.
type Client struct {
	cfg Config
	*shared

	// senders is the pool that [Client.Send] uses.
	senders *senderPool
	// borrowed is true for a client created by [Client.As]. Such a client uses the connection and
	// the cache of its parent client, but does not own them.
	borrowed bool
}

// contentBacklog is the backlog of [shared.contentGate] in bytes per CPU. The work on that many bytes must take
// much less time than a renewal's timeout.
const contentBacklog = 16 << 20

// maxRetryReports is the capacity of [shared.retryReports].
const maxRetryReports = 4

// shared is the state that a client shares with the clients that [Client.As] derives from it.
type shared struct {
	*conn
	runnerCarrier

	// codecGate limits the large states that are encoded or decoded at once. contentGate does so for hashes,
	// deltas and compression, which are much faster, and should not queue behind codecs.
	codecGate, contentGate *cpugate.Gate
	// retryReports has an element for each report of a retried step's error that is in flight.
	retryReports chan struct{}

	cache      *cache
	keepAlive  *keepAlive
	votingHubs votingHubs
	effects    effectGate
	// receipts holds effect outcomes that the cluster's journal does not have yet. They are kept
	// after a claim ends, because this client may own the agent again.
	receipts receipts
	warnings warnings
}

// Dial returns a client for the cluster at cfg.Endpoints. It does not block: connections are opened
// on demand. Use [Client.Ready] to wait for the cluster. Errors match hawser.ErrInvalid.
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
	cfg.Token = "" // only the connections need the token, and printing a Client must not reveal it
	c := &Client{cfg: cfg, shared: &shared{
		conn:         conn,
		cache:        newCache(cfg.MaxCachedBytes),
		codecGate:    cpugate.New(0),
		contentGate:  cpugate.New(contentBacklog),
		retryReports: make(chan struct{}, maxRetryReports),
	}}
	c.runnerCarrier = link.Carry(runnerLink{c.shared})
	c.keepAlive, c.senders = newKeepAlive(c), newSenderPool(c)
	c.onSwitch = c.keepAlive.loseAll
	return c, nil
}

// As returns a client with a different namespace and instance. An empty argument keeps the value of
// c. The new client shares its connections, cached states and leases with c, and stops working when
// c is closed. Closing it ends only its message sessions. Errors match hawser.ErrInvalid.
func (c *Client) As(namespace, instance string) (*Client, error) {
	cfg := c.cfg
	cfg.Namespace, cfg.Instance = cmp.Or(namespace, cfg.Namespace), cmp.Or(instance, cfg.Instance)
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	other := &Client{cfg: cfg, shared: c.shared, borrowed: true}
	other.senders = newSenderPool(other)
	return other, nil
}

// Close releases the client's claims and locks, waits briefly for the cluster to confirm that, and
// closes all connections. In-flight calls that have sent a write fail with an unknown outcome. All
// other calls, including later ones, fail as canceled. Close is idempotent and always returns nil.
func (c *Client) Close() error {
	c.senders.close()
	if c.borrowed {
		return nil
	}
	c.keepAlive.close()
	c.disconnect()
	return nil
}

// Agent returns a new handle for an agent in the client's namespace. It does not contact the
// cluster. If the name is invalid, every call on the handle fails with hawser.ErrInvalid. Each
// handle tracks the head independently. Under "hawser agent run", name may be the value of
// HAWSER_AGENT, even though that includes the namespace.
func (c *Client) Agent(name string) *Agent {
	local := c.local(name)
	id, err := hawser.NewAgentID(c.cfg.Namespace, local)
	a := &Agent{client: c, id: id, err: err, sem: make(chan struct{}, 1)}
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

// Generation returns the cluster's generation as of the latest response, or 0 before the first
// response.
func (c *Client) Generation() hawser.Generation { return hawser.Generation(c.generation.Load()) }

// Cluster returns a handle for inspecting and changing the cluster's membership.
func (c *Client) Cluster() *Cluster { return &Cluster{client: c} }

const readyPoll = 50 * time.Millisecond

// Ready blocks until a node reports that it knows a leader and has caught up. Only ctx limits the
// wait. The error matches hawser.ErrUnavailable and ctx's error, and includes the last response
// from a node.
func (c *Client) Ready(ctx context.Context) error {
	var last string
	var reason hawser.Reason
	ticker := time.NewTicker(readyPoll)
	defer ticker.Stop()
	for {
		attempt, cancel := context.WithTimeout(ctx, statusTimeout)
		status, err := c.status(attempt)
		cancel()
		switch {
		case err == nil && status.GetReady():
			return nil
		case err == nil:
			last = fmt.Sprintf("%s is not ready: %s", cmp.Or(status.GetSelf().GetId(), "the node"), status.GetReason())
			reason = statusFromProto(status).ReasonCode
		case errors.Is(err, errClosed):
			return err
		case last == "" || ctx.Err() == nil: // keep the previous error if ctx interrupted this attempt
			last, reason = err.Error(), hawser.ReasonOf(err)
		}
		select {
		case <-ctx.Done():
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "ready", Reason: reason, Msg: last, Err: ctx.Err()}
		case <-ticker.C:
		}
	}
}

func (c *conn) status(ctx context.Context) (*hawserv1.StatusResponse, error) {
	return hawserv1.NewClusterClient(&call{conn: c, op: "status", aboutNode: true}).Status(ctx, &hawserv1.StatusRequest{})
}

// Call describes a finished call to the cluster, for [Config.OnCall].
type Call struct {
	// Op names the operation, such as "save", and Key its object, such as "default/researcher-7".
	Op, Key string
	// Attempts is the number of attempts. More than one means that the call was retried.
	Attempts int
	// Took is the time from the first attempt to the end.
	Took time.Duration
	// FromCopy is set if only a delta against the cached state was sent or fetched. See
	// [Config.MaxCachedBytes].
	FromCopy bool
	// Err is the error that the call returned, nil for success.
	Err error
}
