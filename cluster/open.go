// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	grpchealth "google.golang.org/grpc/health"

	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// Open starts a node. It returns once the node is listening; the node then bootstraps or joins its
// cluster in the background. If the error wraps a *halt.Error, that error carries the exit code.
// After an error, nothing is left running.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg.withDefaults(), started: time.Now(), bootID: rand.Uint64(), grpcHealth: grpchealth.NewServer(), inProcess: listener.NewInProcess(),
		joined: make(chan struct{}), done: make(chan struct{}), diskProbes: make(chan chan struct{}),
	}
	n.log, n.tracer = n.cfg.Logger, tracing.New(n.cfg.Traces)
	n.cfg.warnInsecure(n.log)
	n.service = service.New(n.unavailableReason)
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(err, n.Close(ctx))
	}
	return n, nil
}

// open opens the components in order. After an error, the caller must call Close to close those
// that were opened. ctx limits only the opening.
func (n *Node) open(ctx context.Context) error {
	if err := n.openDirectory(ctx); err != nil {
		return err
	}
	if err := n.openTestClock(); err != nil {
		return err
	}
	if err := n.openEncryption(ctx); err != nil {
		return err
	}
	n.hosts = n.openHosts()
	ports, err := retryUntilResolved(ctx, n.log, func() (listener.Set, error) {
		return listener.Open(ctx, listener.Config{
			Ports: n.cfg.Tuning.Ports, Resolver: n.hosts, HTTPConnections: n.cfg.Tuning.HTTPConnections,
			ClientAddr: n.cfg.ClientAddr, PeerAddr: n.cfg.PeerAddr, GossipAddr: n.cfg.GossipAddr, HTTPAddr: n.cfg.HTTPAddr,
		})
	})
	if err != nil {
		return err
	}
	if network := n.cfg.Tuning.Network; network != nil {
		ports.Client, ports.HTTP = network.Listener(ports.Client), network.Listener(ports.HTTP)
	}
	n.clientAddr = n.cfg.advertised(ports.Client.Addr())
	n.cfg.GossipAddr = ports.GossipAddr
	n.peerAddr, err = retryUntilResolved(ctx, n.log, func() (string, error) {
		return n.cfg.advertisedPeer(ctx, ports.Peer.Addr(), !n.dir.Node().State().ClusterID.IsZero())
	})
	if err != nil {
		return errors.Join(err, ports.Close())
	}
	n.peerIP, _, _ = net.SplitHostPort(ports.Peer.Addr().String())
	n.httpAddr = n.cfg.advertised(ports.HTTP.Addr())
	if err := n.openMachine(); err != nil {
		return errors.Join(err, ports.Close())
	}
	if err := n.openPort(ports); err != nil { //nolint:contextcheck // the port's goroutines run until Close, so they must outlive ctx
		return errors.Join(err, ports.Close())
	}
	if err := n.serve(ports); err != nil { //nolint:contextcheck // the servers' goroutines run until Close, so they must outlive ctx
		return errors.Join(err, ports.Close())
	}
	n.recovering.Store(n.hasRecoveryToken())
	n.tasks.Go(n.run)
	n.tasks.Go(n.runSelfChecks)
	n.tasks.Go(n.serveDiskProbes)
	n.tasks.Go(n.measurePauses)
	n.tasks.Go(n.recordTrend)
	n.tasks.Every(selfCheckInterval, n.refreshPlacements)
	n.tasks.Go(func(ctx context.Context) { n.streams.WatchLeader(ctx, n.hasLeader) })
	n.tasks.Go(n.recoverAccess)
	n.tasks.Go(n.bootstrapAccess)
	n.tasks.Go(func(ctx context.Context) { runReloader(ctx, n.secret, n.secret.reloadNow) })
	if n.certificate != nil {
		n.tasks.Go(func(ctx context.Context) { runReloader(ctx, n.certificate, nil) })
	}
	if n.encryption != nil {
		n.tasks.Go(func(ctx context.Context) { runReloader(ctx, n.encryption, n.encryption.reloadNow) })
		n.tasks.Go(n.encryption.run)
	}
	n.log.Info("node started", "id", n.id, "client", n.clientAddr, "peer", n.peerAddr, "http", n.httpAddr)
	return nil
}

func (n *Node) openDirectory(ctx context.Context) error {
	dir, err := datadir.Open(n.cfg.DataDir, n.cfg.Name, datadir.Options{
		FS: n.cfg.Tuning.FS, Halt: n.halt, BallastBytes: n.cfg.Tuning.BallastBytes, KeepRelative: n.cfg.Tuning.RelativeDataDir,
	})
	if err != nil {
		return err
	}
	n.dir, n.addressBook = dir, datadir.NewAddressBook(dir.Node())
	n.id = dir.Node().State().Node
	n.log = n.log.With("node", n.id)
	if mode := dir.Shared(); mode != 0 {
		level := slog.LevelWarn
		if info, err := dir.FS().Stat(dir.Path()); err == nil && info.Mode()&fs.ModeSetgid != 0 && mode&0o007 == 0 { // Kubernetes sets such a mode for a volume with an fsGroup
			level = slog.LevelInfo
		}
		n.log.Log(ctx, level, "the data directory is accessible to users other than its owner; this is expected if the platform sets the mode, as Kubernetes does for fsGroup",
			"directory", dir.Path(), "mode", mode)
	}
	n.board, n.hotAgents, n.writes = condition.NewBoard(n.componentLog("conditions")), monitor.NewHotAgents(), newWriteTimes()
	// Check before opening the engine, because a damaged engine can take long to open.
	if err := consensus.CheckQuarantine(dir.FS(), dir.Path()); err != nil {
		return err
	}
	if _, err := dir.EnsureBallast(); err != nil {
		return halt.Wrap(halt.Directory, dir.Path(), err)
	}
	return dir.Require(n.cfg.requiredFiles()...)
}

func (n *Node) openMachine() error {
	opts := n.cfg.storeOptions()
	opts.FS, opts.Logger, opts.Halt, opts.Keys = n.dir.FS(), n.componentLog("state"), n.halt, n.keys
	opts.ChangeLogBytes = n.cfg.Backup.changeLogBytes()
	machine, err := fsm.Open(filepath.Join(n.dir.Path(), "state"), opts)
	n.machine = machine
	if err != nil {
		return err
	}
	n.guard, err = authz.New(authz.Config{
		View: machine.View, Newest: n.waitLinearizable, HasLeader: n.hasLeader, Now: n.clusterTime, Logger: n.componentLog("access"), Private: n.cfg.Private,
	})
	return err
}

func (n *Node) openPort(ports listener.Set) error {
	secret, err := n.openSecret()
	if err != nil {
		return err
	}
	n.secret = secret
	read := secret.current.Load()
	cfg := peer.Config{
		CallOptions: []grpc.DialOption{
			grpc.WithChainUnaryInterceptor(authz.Forward, n.tracer.Call), grpc.WithChainStreamInterceptor(authz.ForwardStream, n.tracer.CallStream),
		},
		Listener: ports.Peer, Secret: read.Value, OtherSecret: read.Next, Logger: n.componentLog("peer"),
		Resolve: n.addressBook.Resolve, Fallback: n.gossipedPeerAddress, Lookup: n.hosts.LookupNetIP,
		Identity: func() peer.Identity {
			id, _ := n.dir.Node().State().Identity()
			return peer.Identity{ClusterID: id, NodeID: n.id, BootID: n.bootID}
		},
		Succeeds:    func(cluster [16]byte) bool { return cluster == n.machine.Info().Continues },
		OnSucceeded: n.onSuperseded,
		AllowRaft:   func(node string) bool { return n.built.Load() && n.discovery.allowsRaft(node) },
	}
	if network := n.cfg.Tuning.Network; network != nil {
		cfg.Dial = network.DialContext
	}
	n.port, err = peer.Open(cfg)
	return err
}

// serve creates and starts the components and then the servers.
func (n *Node) serve(ports listener.Set) error {
	calls, metrics, err := n.metrics()
	if err != nil {
		return err
	}
	secure, err := n.clientTLS()
	if err != nil {
		return err
	}
	n.trend = n.openTrend()
	if err := n.openComponents(); err != nil {
		return err
	}
	n.built.Store(true)
	if err := n.prepareMembership(); err != nil {
		return err
	}
	n.limits = ratelimit.New(n.machine)
	n.peerGRPC = listener.ServeGRPC(n.newPeerServer(), n.port.RPC())
	n.admission, n.httpLimit = listener.NewAdmission(), ports.HTTPLimit
	n.connections = listener.LimitConns(ports.Client, n.cfg.Tuning.HTTPConnections, n.componentLog("clients"))
	n.auditLog = n.startAudit()
	n.clientGRPC = listener.ServeGRPC(n.newClientServer(calls, secure...), n.connections, n.inProcess)
	if n.certificate != nil {
		ports.HTTP = listener.OptionalTLS(ports.HTTP, n.certificate.Certificate, n.cfg.TLSClientRequired)
	}
	n.http = serveHTTP(ports.HTTP, metrics, n)
	return nil
}

// run bootstraps or joins a cluster, and then starts serving clients.
func (n *Node) run(ctx context.Context) {
	if err := n.becomeMember(ctx); err != nil {
		if ctx.Err() == nil {
			n.halt(err)
		}
		return
	}
	if err := n.startServing(ctx); err != nil {
		n.halt(err)
		return
	}
	n.log.Info("node belongs to the cluster")
	if err := n.followGossipAddress(ctx); err != nil && ctx.Err() == nil {
		n.halt(err)
	}
}

// startServing starts the components that only a member runs, and admits clients.
func (n *Node) startServing(ctx context.Context) error {
	if err := n.openGossip(ctx); err != nil {
		return err
	}
	n.requireAccess()
	n.startMemberComponents() //nolint:contextcheck // the components' goroutines run until Close, so they must outlive ctx
	close(n.joined)
	return nil
}
