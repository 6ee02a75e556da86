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
	// DefaultRejoinEvery is the interval between attempts to join seeds that are not live members.
	DefaultRejoinEvery = 10 * time.Second
	// rejoinAlone is the rejoin interval while this node knows no other live member.
	rejoinAlone = time.Second
	// streamTimeout bounds one TCP exchange.
	streamTimeout = 2 * time.Second
	// probeInterval is the interval between probes. Members are probed one at a time, round-robin.
	probeInterval = 300 * time.Millisecond
	// probeTimeout exceeds the longest supported round trip, which is 200 ms. Between nearby nodes, an
	// indirect probe fits into the rest of the interval.
	probeTimeout = 250 * time.Millisecond
	// updateTimeout limits the wait for new metadata to be broadcast.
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
	// AdvertiseAddr is the host:port advertised to other nodes. Empty means the bound address, and
	// port 0 means the bound port. If the host is a name and BindAddr has a specific IP address,
	// the pool advertises that IP address, unless the name leads to it through NAT. See also
	// [Pool.AddressChanged].
	AdvertiseAddr string
	// Resolver resolves the host name in AdvertiseAddr. Nil uses the system's resolver.
	Resolver Resolver
	// Key is the 32-byte key that encrypts all traffic.
	Key []byte
	// OtherKey is an optional second key, which some nodes use instead of Key. Messages encrypted
	// with either key are accepted. UseOther reports whether to send with OtherKey. It is called
	// concurrently for every message, and nil means never.
	OtherKey []byte
	UseOther func() bool
	// ClusterLabel separates clusters that share a key: pools with different labels ignore each
	// other. It is at most 255 bytes.
	ClusterLabel string
	// Meta is the node's initial metadata.
	Meta Meta
	// Alone means that no other node will join, so the pool rarely needs to probe or gossip.
	Alone bool
	// Seeds returns the gossip addresses to join. It is called before each round of joins and may
	// be nil. The result may include this node's address.
	Seeds func() []string
	// RejoinEvery is the interval between attempts to join the seeds that are not live members.
	// Zero selects [DefaultRejoinEvery].
	RejoinEvery time.Duration
	// Ports opens the sockets. Nil uses the host's network.
	Ports Ports
	// Dial opens TCP connections. Nil uses a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Delivers reports whether to send a packet to address. Nil sends all packets.
	Delivers func(address string) bool
	// Logger receives at most a few lines per second. It is required.
	Logger *slog.Logger
}

// validate fills in defaults and returns all configuration errors.
func (c *Config) validate() error {
	var errs []error
	if c.ID == "" || len(c.ID) > 64 {
		errs = append(errs, fmt.Errorf("id must have 1 to 64 bytes, got %d", len(c.ID)))
	}
	if len(c.Key) != keySize {
		errs = append(errs, fmt.Errorf("key must have %d bytes, got %d", keySize, len(c.Key)))
	}
	if c.OtherKey != nil && len(c.OtherKey) != keySize {
		errs = append(errs, fmt.Errorf("the second key must have %d bytes, got %d", keySize, len(c.OtherKey)))
	}
	if c.UseOther == nil {
		c.UseOther = func() bool { return false }
	}
	if len(c.ClusterLabel) > memberlist.LabelMaxSize {
		errs = append(errs, fmt.Errorf("cluster label must have at most %d bytes, got %d", memberlist.LabelMaxSize, len(c.ClusterLabel)))
	}
	for name, addr := range map[string]string{"PeerAddress": c.Meta.PeerAddress, "ClientAddress": c.Meta.ClientAddress, "HTTPAddress": c.Meta.HTTPAddress} {
		if len(addr) > MaxAddress {
			errs = append(errs, fmt.Errorf("metadata: %s must have at most %d bytes, got %d", name, MaxAddress, len(addr)))
		}
	}
	if c.RejoinEvery < 0 {
		errs = append(errs, fmt.Errorf("rejoin interval must not be negative, got %v", c.RejoinEvery))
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
	if c.Resolver == nil {
		c.Resolver = net.DefaultResolver
	}
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	if c.Delivers == nil {
		c.Delivers = func(string) bool { return true }
	}
	if err := errors.Join(errs...); err != nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "gossip", Err: err}
	}
	return nil
}

// memberlistConfig returns the memberlist configuration. With these settings and up to ten nodes,
// memberlist detects a dead node in about 1.1 s on average and 1.8 s at worst.
func (c *Config) memberlistConfig(d *delegate) *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.Name = c.ID
	m.Label = c.ClusterLabel
	m.EnableCompression = false // this version of memberlist does not limit the decompressed size
	m.ProbeInterval = probeInterval
	m.ProbeTimeout = probeTimeout
	m.SuspicionMult = 2
	m.SuspicionMaxTimeoutMult = 2
	m.AwarenessMaxMultiplier = 4
	m.GossipInterval = 50 * time.Millisecond
	m.GossipToTheDeadTime = 30 * time.Second
	m.PushPullInterval = 2 * time.Second
	if c.Alone {
		m.ProbeInterval, m.GossipInterval, m.PushPullInterval = time.Minute, time.Minute, time.Minute
	}
	m.TCPTimeout = streamTimeout
	// A restarted node may return on a different address. memberlist rejects the new address until
	// it has declared the node dead, and the next push/pull retries.
	m.DeadNodeReclaimTime = time.Millisecond
	m.Logger = logging.Std(newThrottled(c.Logger.Handler()))
	m.LogOutput = nil
	m.Delegate, m.Events, m.Alive, m.Conflict, m.Ping = d, d, d, d, d
	return m
}

// bindError explains why the sockets could not be opened.
func bindError(addr string, err error) error {
	return &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "gossip address", Key: addr,
		Msg: "cannot be bound (UDP and TCP)", Err: err,
	}
}
