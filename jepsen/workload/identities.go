// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Identities is a workload that grants each identity access to its own agent, and then revokes the
// identity's tokens or removes its access rule. Some identities use certificates. The identities
// call every node continuously, with or without permission.
type Identities struct {
	recorder *history.Recorder
	site     Site
}

// IdentitiesName is the name of the workload that requires access control.
const IdentitiesName = "identities"

const (
	// maxGrantTime is the max time for which an identity keeps its permission.
	maxGrantTime = 2 * time.Second
	// revokedTime is the time for which an identity keeps calling after a revocation. It exceeds the
	// time that a revocation may take.
	revokedTime = 3500 * time.Millisecond
	// identityTimeout is the timeout of an identity's calls.
	identityTimeout = time.Second
)

// Name implements Workload.
func (*Identities) Name() string { return IdentitiesName }

// Prepare implements Workload.
func (i *Identities) Prepare(ctx context.Context, conn *client.Client) error {
	return keepAll(ctx, conn, i.Name())
}

// Run implements Workload. The connection is an administrator's.
func (i *Identities) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name := fmt.Sprintf("c%d-%d", id, i.recorder.Next())
		p := &identity{Identities: i, id: id, name: name, agent: i.Name() + "/" + name, admin: conn}
		if i.site.AuthorityKey != "" && rng.IntN(3) == 0 {
			if err := p.certify(); err != nil {
				i.recorder.Record(history.Op{Client: id, Kind: history.Grant, Agent: p.agent, As: name, Outcome: history.Failed, Error: err.Error()})
				return
			}
		}
		for range 1 + rng.IntN(2) { // some identities regain their permission
			p.grantAndRevoke(ctx, rng)
		}
		_, _ = p.revokeRule(ctx), p.revokeTokens(ctx) // clean up, because the cluster limits the numbers of rules and tokens
	}
}

// identity is a caller whose permission the workload grants and revokes.
type identity struct {
	*Identities

	id          int
	name, agent string
	admin       *client.Client
	// The identity authenticates with certificate if it is set, and otherwise with token.
	certificate *tls.Certificate
	token       string
}

// certify issues a certificate for the identity.
func (p *identity) certify() error {
	a, err := tlsutil.OpenAuthority(p.site.Files.CA, p.site.AuthorityKey)
	if err != nil {
		return err
	}
	made, err := a.Client(p.name, time.Hour)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(made.Certificate, made.Key)
	p.certificate = &pair
	return err
}

// grantAndRevoke grants the permission, runs calls, revokes the permission, and keeps the calls running for
// a while.
func (p *identity) grantAndRevoke(ctx context.Context, rng *rand.Rand) {
	if !p.change(ctx, history.Grant, p.grant) {
		return
	}
	working, end := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer end()
	for k, node := range p.site.Nodes {
		own := rand.New(rand.NewPCG(rng.Uint64(), uint64(k)))
		calls.Go(func() { p.call(working, node, own) })
	}
	node := p.site.Nodes[rng.IntN(len(p.site.Nodes))]
	calls.Go(func() { p.watch(working, node) })
	pause(ctx, rng, maxGrantTime)
	revoke := p.revokeRule
	if p.certificate == nil && rng.IntN(2) == 0 {
		revoke = p.revokeTokens
	}
	if !p.change(ctx, history.Revoke, revoke) {
		return
	}
	for out := time.Now().Add(revokedTime); time.Now().Before(out) && ctx.Err() == nil; pause(ctx, rng, 500*time.Millisecond) {
		Save(ctx, p.recorder, p.id, p.admin.Agent(p.agent)) // an administrator saves, and the revoked identity must not see the new version
	}
}

// change grants or revokes the permission, and retries until the cluster confirms. It returns false
// if the run ends first.
func (p *identity) change(ctx context.Context, kind history.Kind, try func(context.Context) error) bool {
	op := p.recorder.Begin(history.Op{Client: p.id, Kind: kind, Agent: p.agent, As: p.name})
	defer p.recorder.End(op)
	for ctx.Err() == nil {
		calling, cancel := context.WithTimeout(ctx, callTime)
		revision, err := revisionOf(calling, try)
		cancel()
		if err == nil {
			op.Outcome, op.Revision = history.OK, uint64(revision)
			return true
		}
		op.Error = err.Error() // the outcome is unknown
	}
	return false
}

func (p *identity) rule() client.AccessRule {
	return client.AccessRule{Identity: p.name, Role: "write", Namespace: hawser.DefaultNamespace, Prefix: p.agent}
}

func (p *identity) grant(ctx context.Context) (err error) {
	if p.certificate == nil {
		if p.token, _, err = p.admin.Access().CreateToken(ctx, p.name, 0); err != nil {
			return err
		}
	}
	return p.admin.Access().Grant(ctx, p.rule())
}

func (p *identity) revokeRule(ctx context.Context) error {
	return ignoreNotFound(p.admin.Access().Revoke(ctx, p.rule()))
}

func (p *identity) revokeTokens(ctx context.Context) error {
	return ignoreNotFound(p.admin.Access().RevokeTokens(ctx, p.name))
}

// ignoreNotFound ignores a not-found error, which means that an earlier attempt succeeded.
func ignoreNotFound(err error) error {
	if errors.Is(err, hawser.ErrNotFound) {
		return nil
	}
	return err
}

// dial connects to one node as the identity.
func (p *identity) dial(node string) (*client.Client, error) {
	cfg := client.Config{
		Endpoints: []string{node}, OnlyEndpoints: true, Instance: p.name, MaxCachedBytes: -1, Token: p.token,
		Files: client.Files{CA: p.site.Files.CA}, DialOptions: append([]grpc.DialOption{p.site.Only(Harness, node)}, headerOptions()...),
	}
	if p.certificate != nil {
		cfg.TLS = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*p.certificate}}
	}
	return client.Dial(cfg)
}

// call saves and reads at one node until ctx ends.
func (p *identity) call(ctx context.Context, node string, rng *rand.Rand) {
	conn, err := p.dial(node)
	if err != nil {
		return // cannot happen with valid files and a valid address
	}
	defer func() { _ = conn.Close() }()
	a := conn.Agent(p.agent)
	for ctx.Err() == nil {
		calling, cancel := context.WithTimeout(ctx, identityTimeout)
		op := history.Op{Client: p.id, Agent: p.agent, As: p.name, Node: node}
		switch rng.IntN(4) {
		case 0:
			overwrite(calling, p.recorder, op, a)
		case 1:
			p.read(calling, op, a)
		default: // a stale read, which the node can serve alone
			op.Stale = true
			p.read(calling, op, a, client.Stale())
		}
		cancel()
		pause(ctx, rng, 300*time.Millisecond)
	}
}

// read reads the head, and records whether the node knew a leader.
func (p *identity) read(ctx context.Context, op history.Op, a *client.Agent, opts ...client.RestoreOption) {
	readBy(ctx, p.recorder, op, func(ctx context.Context) (got history.Op, state []byte, err error) {
		h, err := headerOf(ctx, func(ctx context.Context) error {
			cp, err := a.Restore(ctx, opts...)
			got, state = history.Op{Version: cp.Version.Number, Revision: uint64(cp.Revision)}, cp.State
			return err
		})
		got.Led = h.GetLeader() != ""
		return got, state, err
	})
}

// watch records the version events from one node until ctx is done.
func (p *identity) watch(ctx context.Context, node string) {
	conn, err := p.dial(node)
	if err != nil {
		return // cannot happen with valid files and a valid address
	}
	defer func() { _ = conn.Close() }()
	for ctx.Err() == nil {
		for batch, err := range conn.Watch(ctx, client.Name(p.agent), client.Kinds(hawser.EventVersionSaved)) {
			if err != nil {
				break
			}
			for _, e := range batch.Events {
				p.recorder.Record(history.Op{
					Client: p.id, Kind: history.Saw, Agent: p.agent, As: p.name, Node: node, Revision: uint64(e.Revision), Stale: true, Outcome: history.OK,
				})
			}
		}
		async.Sleep(ctx, 100*time.Millisecond)
	}
}

// Check implements Workload.
func (*Identities) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Identities(ops, final), check.Versions(ops, final)}
}
