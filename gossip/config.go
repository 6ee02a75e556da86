// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

const (
	// DefaultRejoinEvery is how often seeds that are not alive members are
	// joined.
	DefaultRejoinEvery = 10 * time.Second
	// rejoinAlone is the same while this node knows no other alive member.
	rejoinAlone = time.Second
	// streamTimeout bounds one TCP exchange.
	streamTimeout = 2 * time.Second
	// probeInterval is how often one of the others is probed, all by turns.
	probeInterval = 200 * time.Millisecond
	// updateTimeout bounds the wait until new metadata was sent to anybody.
	updateTimeout = time.Second

	keySize = 32
)

// Config configures a [Pool].
type Config struct {
	// ID is the ServerID, at most 64 bytes.
	ID string
	// BindAddr is the host:port to listen on, UDP and TCP; port 0 takes a
	// free one.
	BindAddr string
	// AdvertiseAddr is the host:port that others are told; empty is the bound
	// address. Port 0 is the bound port. A host name is resolved once.
	AdvertiseAddr string
	// Key encrypts everything, 32 bytes.
	Key []byte
	// OtherKey is nil, or a key that some nodes have instead of Key: those are heard,
	// too. UseOther then says whether to speak with it; it is called for every message,
	// from many goroutines. Nil never does.
	OtherKey []byte
	UseOther func() bool
	// ClusterLabel, at most 255 bytes, keeps clusters with one key apart:
	// pools with different labels do not hear each other.
	ClusterLabel string
	// Meta is what the node says about itself at first.
	Meta Meta
	// Seeds returns the gossip addresses to join, now and whenever it is
	// called again; nil for none. The own address may be among them.
	Seeds func() []string
	// RejoinEvery is the interval of joins; zero is [DefaultRejoinEvery].
	RejoinEvery time.Duration
	// Ports opens the sockets; nil opens those of the machine.
	Ports Ports
	// Dial opens TCP connections; nil is that of a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Delivers reports whether a packet gets to an address; nil is always.
	Delivers func(address string) bool
	// Logger gets a few lines a second at most; nil discards.
	Logger *slog.Logger
}

// validate returns all that is wrong with c, having filled in defaults.
func (c *Config) validate() error {
	var errs []error
	if c.ID == "" || len(c.ID) > 64 {
		errs = append(errs, fmt.Errorf("id must have 1 to 64 bytes, has %d", len(c.ID)))
	}
	if len(c.Key) != keySize {
		errs = append(errs, fmt.Errorf("key must have %d bytes, has %d", keySize, len(c.Key)))
	}
	if c.OtherKey != nil && len(c.OtherKey) != keySize {
		errs = append(errs, fmt.Errorf("the other key must have %d bytes, has %d", keySize, len(c.OtherKey)))
	}
	if c.UseOther == nil {
		c.UseOther = func() bool { return false }
	}
	if len(c.ClusterLabel) > memberlist.LabelMaxSize {
		errs = append(errs, fmt.Errorf("cluster label must have at most %d bytes, has %d", memberlist.LabelMaxSize, len(c.ClusterLabel)))
	}
	for name, addr := range map[string]string{"PeerAddress": c.Meta.PeerAddress, "ClientAddress": c.Meta.ClientAddress, "HTTPAddress": c.Meta.HTTPAddress} {
		if len(addr) > MaxAddress {
			errs = append(errs, fmt.Errorf("metadata: %s must have at most %d bytes, has %d", name, MaxAddress, len(addr)))
		}
	}
	if c.RejoinEvery < 0 {
		errs = append(errs, fmt.Errorf("rejoin interval must not be negative, is %v", c.RejoinEvery))
	}
	if c.RejoinEvery == 0 {
		c.RejoinEvery = DefaultRejoinEvery
	}
	if c.Seeds == nil {
		c.Seeds = func() []string { return nil }
	}
	if c.Ports == nil {
		c.Ports = new(net.ListenConfig)
	}
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	if c.Delivers == nil {
		c.Delivers = func(string) bool { return true }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(errs...); err != nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "gossip", Err: err}
	}
	return nil
}

// library returns the configuration of memberlist. It detects a dead node in
// about 0.75 s on average, 1.2 s at worst, with up to ten nodes.
func (c *Config) library(d *delegate) *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.Name = c.ID
	m.Label = c.ClusterLabel
	m.EnableCompression = false // its decoder has no limit in this version
	m.ProbeInterval = probeInterval
	m.ProbeTimeout = 80 * time.Millisecond // direct and indirect probe fit into one interval
	m.SuspicionMult = 2
	m.SuspicionMaxTimeoutMult = 2
	m.AwarenessMaxMultiplier = 4
	m.GossipInterval = 50 * time.Millisecond
	m.GossipToTheDeadTime = 30 * time.Second
	m.PushPullInterval = 2 * time.Second
	m.TCPTimeout = streamTimeout
	// A restarted node may come back on another address. Until it was found
	// dead it is refused there; the next push and pull tries again.
	m.DeadNodeReclaimTime = time.Millisecond
	m.Logger = logging.Std(newThrottled(c.Logger.Handler()))
	m.LogOutput = nil
	m.Delegate, m.Events, m.Alive, m.Conflict, m.Ping = d, d, d, d, d
	return m
}
