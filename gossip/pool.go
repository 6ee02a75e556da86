// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Pool is a node's membership in its cluster's gossip. It is safe for concurrent use.
type Pool struct {
	list      *memberlist.Memberlist
	keys      *keys
	delegate  *delegate
	seeds     *seeder
	transport *transport
	cfg       *Config
	// bound is the address of the sockets, and address is the advertised address.
	bound, address netip.AddrPort

	// updates has capacity 1 and signals that the delegate's metadata changed.
	updates chan struct{}
	cancel  context.CancelFunc
	running sync.WaitGroup
	log     *gate

	// sem has capacity 1 and serializes updates, Leave and Close, which memberlist cannot run
	// concurrently. Its holder waits for the network. sem is a channel because virtual time in
	// tests does not advance while a goroutine is blocked on a mutex.
	sem chan struct{}
	// left and closed record that Leave and Close were called.
	left, closed bool
}

// Open starts to gossip. It does not wait for any other node. If the address cannot be bound, the
// error matches [hawser.ErrUnavailable] and includes the address. Other errors match
// [hawser.ErrInvalid].
func Open(cfg Config) (*Pool, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	log := &gate{}
	cfg.Logger = slog.New(gatedHandler{cfg.Logger.Handler(), log})
	p, err := open(ctx, &cfg)
	if err != nil {
		cancel()
		log.close()
		return nil, err
	}
	p.cancel, p.log = cancel, log
	p.running.Go(func() { p.seeds.run(ctx) })
	p.running.Go(func() { p.sendUpdates(ctx) })
	if !cfg.Alone {
		p.running.Go(func() { p.pingMembers(ctx) })
	}
	return p, nil
}

func open(ctx context.Context, cfg *Config) (*Pool, error) {
	bind, err := endpoint(ctx, "gossip address", cfg.BindAddr)
	if err != nil {
		return nil, err
	}
	d := &delegate{table: newTable(), log: cfg.Logger, own: cfg.Meta}
	settings := cfg.memberlistConfig(d)
	ring, keys, err := cfg.keyring()
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	settings.Keyring = ring
	opened, err := listen(ctx, cfg.Ports, bind)
	if err != nil {
		return nil, bindError(cfg.BindAddr, err)
	}
	t := newTransport(opened, keys, d.table, cfg, settings.Logger)
	bound := netip.AddrPortFrom(bind.Addr(), opened.port)
	advertise, err := advertised(ctx, cfg, bound, netip.Addr{})
	if err != nil {
		_ = t.Shutdown()
		return nil, err
	}
	settings.Transport = t
	settings.BindAddr, settings.BindPort = bound.Addr().String(), int(bound.Port())
	settings.AdvertiseAddr, settings.AdvertisePort = advertise.Addr().String(), int(advertise.Port())
	list, err := memberlist.Create(settings)
	if err != nil {
		_ = t.Shutdown()
		return nil, fmt.Errorf("gossip at %s: %w", bound, err)
	}
	// Create handles messages even before it has recorded this node. If one of them named the node's
	// previous address, memberlist could keep that address permanently.
	t.start()

	p := &Pool{list: list, transport: t, keys: keys, delegate: d, cfg: cfg, bound: bound, address: advertise, updates: make(chan struct{}, 1), sem: make(chan struct{}, 1)}
	p.seeds = &seeder{list: list, table: d.table, seeds: cfg.Seeds, every: cfg.RejoinEvery, log: cfg.Logger, own: []string{bound.String(), advertise.String()}}
	return p, nil
}

// SetKeys replaces the configured Key and OtherKey. Each must be 32 bytes, but other may be nil.
// Messages encrypted with any other key are then rejected.
func (p *Pool) SetKeys(key, other []byte) error {
	if err := p.keys.set(key, other); err != nil {
		return fmt.Errorf("gossip keys: %w", err)
	}
	return nil
}

// Address returns the advertised host:port.
func (p *Pool) Address() string { return p.address.String() }

// Members returns all members, including this node, sorted by ID. Up to 64 of the most recently
// dead or departed members are included for an hour.
func (p *Pool) Members() []Member { return p.delegate.table.list() }

// Silence returns the time for which this node has received no gossip packet.
func (p *Pool) Silence() time.Duration { return time.Since(*p.transport.heard.Load()) }

// Update replaces this node's metadata without blocking. If updates come in quick succession, only
// the last may be sent. Strings that exceed their limits are omitted.
func (p *Pool) Update(m Meta) {
	p.delegate.set(m)
	select {
	case p.updates <- struct{}{}:
	default:
	}
}

// sendUpdates passes changed metadata to memberlist, which blocks until the update is broadcast.
func (p *Pool) sendUpdates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.updates:
			p.sendUpdate()
		}
	}
}

func (p *Pool) acquire() (end func()) {
	p.sem <- struct{}{}
	return func() { <-p.sem }
}

func (p *Pool) sendUpdate() {
	defer p.acquire()()
	if p.left || p.closed { // an update would make memberlist panic, because memberlist forgets a node that has left
		return
	}
	// Ignore a timeout, which means that there are no other members. New members get the metadata
	// when they join.
	_ = p.list.UpdateNode(updateTimeout)
}

// Leave announces this node's departure, so that other nodes list it as left instead of dead, and
// stops joining seeds. It waits until the announcement is sent, but at most three seconds or until
// ctx's deadline. The caller must still call Close.
func (p *Pool) Leave(ctx context.Context) error {
	p.cancel()
	p.delegate.setLeaving()
	defer p.acquire()()
	if p.left || p.closed {
		return nil
	}
	p.left = true
	if err := errors.Join(p.list.UpdateNode(leaveTimeout(ctx)), p.list.Leave(leaveTimeout(ctx))); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// leaveTimeout returns how long Leave waits for one message to be sent.
func leaveTimeout(ctx context.Context) time.Duration {
	wait := 1500 * time.Millisecond
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline))
	}
	return max(wait, time.Millisecond) // zero would mean no timeout
}

// Close stops gossiping and closes the sockets. Unless Leave was called first, other nodes will
// declare this node dead. Close may be called more than once.
func (p *Pool) Close() error {
	p.cancel()
	err := p.shutdown()
	p.running.Wait()
	p.log.close()
	return err
}

func (p *Pool) shutdown() error {
	defer p.acquire()()
	if p.closed {
		return nil
	}
	p.closed = true
	return p.list.Shutdown()
}
