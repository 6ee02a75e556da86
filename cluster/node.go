// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	grpchealth "google.golang.org/grpc/health"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/digest"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/cluster/leader/alert"
	"github.com/hawserdb/hawser/cluster/leader/gc"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/cluster/leader/lease"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/cluster/readindex"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// Tuning holds what tests and measurements change. Zero values mean the
// defaults of the packages concerned.
type Tuning struct {
	Raft      consensus.Timeouts
	Retention consensus.Retention
	// Stabilise is how long a member must be in a state before the
	// controller acts on it.
	Stabilise time.Duration
	// BallastBytes is the size of the ballast file; negative: none.
	BallastBytes int64
	// CacheBytes and MemTableBytes size the engine.
	CacheBytes, MemTableBytes int64
	// FetchBytesPerSecond bounds what others that are far behind may fetch of
	// this node's state together.
	FetchBytesPerSecond int64
	// ScrubDelay is the time from a save to its verification.
	ScrubDelay time.Duration
	// HTTPConnections bounds the connections of the HTTP port; 0 goes by the limit of open files.
	HTTPConnections int
	// Network takes the place of the machine's; nil is that.
	Network Network
	// Ports opens the node's sockets; nil opens those of the machine.
	Ports gossip.Ports
	// Wall is the wall clock from which the voters make the cluster's clock; nil is the machine's.
	Wall interface{ Now() time.Time }
	// FS has the data directory in place of the machine's file system; nil is that.
	FS disk.FS
}

// machineClock is the default of Tuning.Wall.
type machineClock struct{}

// Now returns time.Now.
func (machineClock) Now() time.Time { return time.Now() }

// Node is one node of a cluster. Its methods are safe for concurrent use.
type Node struct {
	cfg     Config
	log     *slog.Logger
	tracer  *tracing.Tracer
	id      string
	started time.Time
	// bootID is a random number that identifies this run of the node.
	bootID uint64

	// Storage.

	dir     *membership.Directory
	machine *fsm.Machine
	// keys and encryption are nil if the node's files are not encrypted.
	keys       *encryption.Keys
	encryption *encrypter
	disks      *diskWatch
	lastSpace  atomic.Value // holds a space
	// storageFull caches the result of the last disk check. Every save reads it, while the disk
	// reports behind it arrive only once per second.
	storageFull atomic.Bool

	// Ports and servers.

	clientAddr, peerAddr, httpAddr string
	secret                         *secret
	port                           *peer.Port
	// certificate is nil if the client port does not use TLS.
	certificate *certificate
	// connections accepts and limits the TCP connections of the client port.
	connections    *listener.ConnLimiter
	inside         listener.InProcess
	clients, peers *listener.GRPCServer
	http           *httpServer
	// exchanges serves the client calls that are multiplexed on one stream.
	exchanges  *mux.Server
	grpcHealth *grpchealth.Server
	service    *service.Service
	// guard authenticates and authorizes callers.
	guard *authz.Guard
	idle  idleClock
	// limits enforces the callers' rate limits on the client port and the peer port.
	limits *ratelimit.Keeper
	// trail collects the audit records of refused calls and reads.
	trail *audit.Gatherer

	// Replication and membership. These components run from the start, so that Raft can answer as
	// soon as the node has promised to bootstrap a cluster.

	replica     *replica
	clock       *propose.Clock
	proposer    *propose.Proposer
	reads       *readindex.Indexer
	checkpoints *catchup.RPCServer
	catchUp     *catchup.CatchUp
	book        *membership.Book
	roster      *roster
	founder     *membership.Founder
	joiner      *membership.Joiner
	taker       *membership.Taker
	tracker     *membership.Tracker
	manager     *membership.Manager
	// addresses maps the IDs of other nodes to their client addresses.
	addresses sync.Map

	// Observers of applied entries. They receive entries from the start, but scrubber and digests
	// begin their background work only when the node has joined a cluster.

	leases   *lease.Manager
	health   *health.Manager
	hub      *watch.Hub
	scrubber *scrub.Scrubber
	digests  *digest.Checker
	// gate limits how many versions this node rebuilds concurrently.
	gate *scrub.Gate
	// While the node leads, signals raises alerts and webhook posts them.
	signals alert.Finder
	webhook alert.Sender

	// Components of a member. They are set before settled is closed. Except for pool, other
	// goroutines must not read them until then.

	// pool is nil until the node has joined a cluster.
	pool       atomic.Pointer[gossip.Pool]
	controller *membership.Controller
	detector   *failover.Detector
	jobs       *leader.Runner
	janitor    *gc.Janitor
	compactor  *gc.Compactor
	// backups is nil if no backup destination is configured.
	backups *backup.Schedule

	// Monitoring.

	// board holds the current conditions: problems that do not stop the node.
	board *condition.Board
	// busiest tracks the agents that write the most.
	busiest *monitor.HotAgents
	writes  *writeTimes
	trend   *monitor.Recorder

	// Lifecycle.

	// built is set when openComponents has succeeded. The peer port and Raft run before that, so
	// their callbacks must check built before they use a component that may not exist yet.
	built atomic.Bool
	// settled is closed when the node has joined a cluster and serves clients.
	settled chan struct{}
	isReady atomic.Bool
	// recovering is true while a recovered administrator token has not reached the leader yet.
	recovering atomic.Bool
	tasks      async.Group

	haltOnce sync.Once
	haltErr  error
	// quarantining tracks the goroutine that writes the quarantine file.
	quarantining sync.WaitGroup
	// done is closed when the node has halted or was closed.
	done      chan struct{}
	closeOnce sync.Once
	closeErr  error
}

// Open starts a node. It returns once the node listens; the node then founds
// or joins its cluster in the background. An error names what is wrong and
// where; a *halt.Error in it carries the exit code. Nothing is left running
// after an error.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg.withDefaults(), started: time.Now(), bootID: rand.Uint64(), grpcHealth: grpchealth.NewServer(), inside: listener.NewInProcess(),
		settled: make(chan struct{}), done: make(chan struct{}),
	}
	n.log, n.tracer = n.cfg.Logger, tracing.New(n.cfg.Traces)
	n.cfg.warnInsecure(n.log)
	n.service = service.New(n.waiting)
	if err := n.open(ctx); err != nil {
		return nil, errors.Join(err, n.Close(ctx))
	}
	return n, nil
}

func (n *Node) part(name string) *slog.Logger { return n.log.With("component", name) }

// open opens the parts in order. Close closes the parts that
// were open before an error: ctx bounds the opening alone.
func (n *Node) open(ctx context.Context) error {
	if err := n.openDirectory(); err != nil {
		return err
	}
	if err := n.openEncryption(ctx); err != nil {
		return err
	}
	ports, err := whenNamed(ctx, n.log, func() (listener.Set, error) {
		return listener.Open(ctx, listener.Config{
			Ports: n.cfg.Tuning.Ports, HTTPConnections: n.cfg.Tuning.HTTPConnections,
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
	n.peerAddr, err = whenNamed(ctx, n.log, func() (string, error) {
		return n.cfg.advertisedPeer(ctx, ports.Peer.Addr(), !n.dir.Node().State().ClusterID.IsZero())
	})
	if err != nil {
		return errors.Join(err, ports.Close())
	}
	n.httpAddr = n.cfg.advertised(ports.HTTP.Addr())
	if err := n.openMachine(); err != nil {
		return errors.Join(err, ports.Close())
	}
	if err := n.openPort(ports); err != nil { //nolint:contextcheck // what it starts lives until Close
		return errors.Join(err, ports.Close())
	}
	if err := n.serve(ports); err != nil { //nolint:contextcheck // as above
		return errors.Join(err, ports.Close())
	}
	n.recovering.Store(n.hasRecovered())
	n.tasks.Go(n.run)
	n.tasks.Go(n.watch)
	n.tasks.Go(n.recordTrend)
	n.tasks.Go(n.recoverAccess)
	n.tasks.Go(n.foundAccess)
	n.tasks.Go(func(ctx context.Context) { follow(ctx, n.secret, n.secret.told) })
	if n.certificate != nil {
		n.tasks.Go(func(ctx context.Context) { follow(ctx, n.certificate, nil) })
	}
	if n.encryption != nil {
		n.tasks.Go(func(ctx context.Context) { follow(ctx, n.encryption, n.encryption.told) })
		n.tasks.Go(n.encryption.run)
	}
	n.log.Info("node started", "id", n.id, "client", n.clientAddr, "peer", n.peerAddr, "http", n.httpAddr)
	return nil
}

func (n *Node) openDirectory() error {
	dir, err := membership.OpenDirectory(n.cfg.DataDir, n.cfg.Name, membership.DirectoryOptions{
		FS: n.cfg.Tuning.FS, Halt: n.halt, BallastBytes: n.cfg.Tuning.BallastBytes,
	})
	if err != nil {
		return err
	}
	n.dir, n.book = dir, membership.NewBook(dir.Node())
	n.id = dir.Node().State().Node
	n.log = n.log.With("node", n.id)
	if mode := dir.Shared(); mode != 0 {
		n.log.Warn("others than its owner can use the data directory; that is well if the platform has chosen its mode, as Kubernetes does for fsGroup",
			"directory", dir.Path(), "mode", mode)
	}
	n.board, n.busiest, n.writes = condition.NewBoard(n.part("conditions")), monitor.NewHotAgents(), newWriteTimes()
	// Before the engine: a damaged one can take long to open.
	if err := consensus.CheckQuarantine(dir.FS(), dir.Path()); err != nil {
		return err
	}
	if _, err := dir.EnsureBallast(); err != nil {
		return halt.Wrap(halt.Directory, dir.Path(), err)
	}
	return dir.Require(n.cfg.files()...)
}

func (n *Node) openMachine() error {
	machine, err := fsm.Open(filepath.Join(n.dir.Path(), "state"), fsm.Options{
		FS: n.dir.FS(), Logger: n.part("state"), Halt: n.halt, Keys: n.keys, CacheBytes: n.cfg.Tuning.CacheBytes, MemTableBytes: n.cfg.Tuning.MemTableBytes,
	})
	n.machine = machine
	if err != nil {
		return err
	}
	n.guard, err = authz.New(authz.Config{View: machine.View, Newest: n.newest, HasLeader: n.hasLeader, Now: n.clusterTime, Logger: n.part("access")})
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
		Listener: ports.Peer, Secret: read.Value, OtherSecret: read.Other(), Logger: n.part("peer"), Resolve: n.book.Resolve,
		Identity: func() peer.Identity {
			id, _ := n.dir.Node().State().Identity()
			return peer.Identity{ClusterID: id, NodeID: n.id, BootID: n.bootID}
		},
		Succeeds:    func(cluster [16]byte) bool { return cluster == n.machine.Info().Continues },
		OnSucceeded: n.succeeded,
		AllowRaft:   func(node string) bool { return n.built.Load() && n.roster.allowsRaft(node) },
	}
	if network := n.cfg.Tuning.Network; network != nil {
		cfg.Dial = network.DialContext
	}
	n.port, err = peer.Open(cfg)
	return err
}

// serve builds the components and the servers and starts them.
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
	n.peers = listener.ServeGRPC(n.peersServer(), n.port.RPC())
	n.connections = listener.LimitConns(ports.Client, n.part("clients"))
	n.trail = n.startTrail()
	n.clients = listener.ServeGRPC(n.clientServer(calls, secure...), n.connections, n.inside)
	if n.certificate != nil {
		ports.HTTP = listener.OptionalTLS(ports.HTTP, n.certificate.Certificate, n.cfg.TLSClientRequired)
	}
	n.http = serveHTTP(ports.HTTP, metrics, n)
	return nil
}

// run makes the node a member of a cluster, then opens it for clients.
func (n *Node) run(ctx context.Context) {
	if err := n.becomeMember(ctx); err != nil {
		if ctx.Err() == nil {
			n.halt(err)
		}
		return
	}
	if err := n.belong(ctx); err != nil {
		n.halt(err)
		return
	}
	n.log.Info("node belongs to the cluster")
}

// waiting says what the node waits for until it serves, or why it serves no
// more.
func (n *Node) waiting() string {
	if err := n.Err(); err != nil {
		return "this node stops itself: " + err.Error()
	}
	why := "it is starting"
	if n.founder != nil && n.founder.Waiting() != "" {
		why = n.founder.Waiting()
	}
	if n.joiner != nil && n.joiner.Waiting() != "" {
		why = n.joiner.Waiting()
	}
	return "this node does not belong to a cluster yet: " + why
}

// hasJoined reports whether the node belongs to a cluster and has started the components of a member.
func (n *Node) hasJoined() bool {
	select {
	case <-n.settled:
		return true
	default:
		return false
	}
}

// checkJoined returns an Unavailable error unless the node belongs to a cluster.
func (n *Node) checkJoined() error {
	if n.hasJoined() {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Msg: n.waiting()}
}

// halt is the halt.Func of everything in the node: it stops the node from
// taking further part. It does not wait.
func (n *Node) halt(err error) {
	n.haltOnce.Do(func() {
		n.haltErr = err
		n.log.Error("node stops itself", "error", err)
		n.service.Stop()
		// Beside it, since the damaged disk may hang, and the process must end.
		n.quarantining.Go(func() { n.quarantine(err) })
		close(n.done)
	})
}

// quarantine closes the data directory if err says that what it holds is
// damaged, or not what the other replicas hold. Damage in one file of the engine is met only where that file is
// read, so that without it the next start would vote, lead and serve again.
func (n *Node) quarantine(err error) {
	stopped, ok := errors.AsType[*halt.Error](err)
	if !ok || stopped.Reason != halt.Damaged && stopped.Reason != halt.Diverged || n.dir == nil {
		return
	}
	if err := consensus.Quarantine(n.dir.FS(), n.dir.Path(), err); err != nil {
		n.log.Error("could not write the quarantine file", "error", err)
	}
}

// ID returns the node's ServerID.
func (n *Node) ID() string { return n.id }

// ClientAddr returns the address under which clients reach the node.
func (n *Node) ClientAddr() string { return n.clientAddr }

// PeerAddr returns the address under which other nodes reach the node.
func (n *Node) PeerAddr() string { return n.peerAddr }

// HTTPAddr returns the address of probes, metrics and what [Node.HandleHTTP] was given.
func (n *Node) HTTPAddr() string { return n.httpAddr }

// Leads reports whether the node leads the cluster and serves.
func (n *Node) Leads() bool { return n.proposer.ReadyTerm() != 0 }

// Done is closed when the node has stopped itself or was closed.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns why the node stopped itself, nil while it has not. Call it
// after Done is closed.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.haltErr
	default:
		return nil
	}
}
