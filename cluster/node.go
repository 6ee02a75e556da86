// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	grpchealth "google.golang.org/grpc/health"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/digest"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/cluster/leader/alert"
	"github.com/hawserdb/hawser/cluster/leader/commit"
	"github.com/hawserdb/hawser/cluster/leader/dispatch"
	"github.com/hawserdb/hawser/cluster/leader/gc"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/cluster/leader/lease"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/pause"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/cluster/readindex"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/cluster/streams"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/hosts"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// Node is one node of a cluster. Its methods are safe for concurrent use.
type Node struct {
	cfg     Config
	log     *slog.Logger
	tracer  *tracing.Tracer
	id      string
	started time.Time
	// bootID is a random number that identifies this run of the node.
	bootID uint64

	// The following fields belong to the node's storage.

	dir     *datadir.Directory
	machine *fsm.Machine
	// keys and encryption are nil if the node's files are not encrypted.
	keys       *encryption.Keys
	encryption *encrypter
	disks      *diskMonitor
	lastSpace  atomic.Value // the latest disk space measurement, of type space
	// storageFull caches the result of the last disk check, because every save needs it.
	storageFull atomic.Bool
	// diskProbes is unbuffered. serveDiskProbes closes each channel that it receives after one write.
	diskProbes chan chan struct{}

	// The following fields belong to the node's ports and servers.

	clientAddr, peerAddr, httpAddr string
	secret                         *secret
	port                           *peer.Port
	// peerIP is the address to which the peer port is bound.
	peerIP string
	hosts  *hosts.Cache
	// isNameCurrent is set once the other members resolve this node's host name to this node.
	isNameCurrent atomic.Bool
	// certificate is the TLS certificate of the client port, or nil if that port does not use TLS.
	certificate *certificate
	// connections accepts and limits the TCP connections of the client port.
	connections          *listener.ConnLimiter
	admission            *listener.Admission
	httpLimit            *connlimit.Listener
	inProcess            listener.InProcess
	clientGRPC, peerGRPC *listener.GRPCServer
	http                 *httpServer
	// muxServer serves the client calls that are multiplexed on one stream.
	interceptor *service.Interceptor
	muxServer   *mux.Server
	grpcHealth  *grpchealth.Server
	service     *service.Service
	// guard authenticates and authorizes callers.
	guard *authz.Guard
	idle  idleClock
	// limits enforces the callers' rate limits on the client port and the peer port.
	limits *ratelimit.Limiter
	// auditLog collects the audit records of refused calls and reads.
	auditLog *audit.Collector

	// The following components handle replication and membership. They start before the node has
	// joined a cluster, because Raft must respond during a bootstrap.

	replica      *replica
	clock        *propose.Clock
	testClock    *testClock // nil unless Tuning.TestClock is set
	proposer     *propose.Proposer
	reads        *readindex.Indexer
	checkpoints  *catchup.RPCServer
	catchUp      *catchup.CatchUp
	addressBook  *datadir.AddressBook
	discovery    *discovery
	waiting      waitingNodes
	bootstrapper *membership.Bootstrapper
	joiner       *membership.Joiner
	joinHandler  *membership.JoinHandler
	tracker      *membership.Tracker
	manager      *membership.Manager
	// clientAddrs maps the IDs of other nodes to their client addresses.
	clientAddrs sync.Map
	placements  placements

	// The following components observe applied log entries from startup on. scrubber and digests
	// begin their background work only when the node has joined a cluster.

	leases   *lease.Manager
	health   *health.Manager
	hub      *watch.Hub
	streams  *streams.Hub
	scrubber *scrub.Scrubber
	digests  *digest.Checker
	// gate limits how many versions this node rebuilds concurrently.
	gate *scrub.Gate
	// dispatcher gives due agents to waiting workers while the node leads.
	dispatcher dispatch.Dispatcher
	// coordinator collects the votes of transactions while the node leads.
	coordinator commit.Coordinator
	// While the node leads, the field alerts raises signals, and the field webhook posts those
	// signals to the configured URL.
	alerts  alert.Finder
	webhook alert.Sender

	// The following components exist only once the node has joined a cluster. Other goroutines must
	// not read them, except for pool, until the channel joined is closed.

	// pool is the gossip pool. It is nil until the node has joined a cluster.
	pool       atomic.Pointer[gossip.Pool]
	controller *membership.Controller
	detector   *failover.Detector
	jobs       *leader.Runner
	janitor    *gc.Janitor
	compactor  *gc.Compactor
	// backups is nil if no backup destination is configured.
	backups *backup.Schedule
	// areBackupsAllowed is set by [Node.AllowBackups].
	areBackupsAllowed atomic.Bool

	// The following fields monitor the node.

	// board holds the current conditions: problems that do not stop the node.
	board *condition.Board
	// pauses measures the time in which the process does not run.
	pauses pause.Meter
	// limitUse measures the use of fixed limits while the node leads.
	limitUse monitor.Limits
	// undone finds partly undone commits while the node leads.
	undone monitor.Undone
	// hotAgents tracks the agents that write the most.
	hotAgents *monitor.HotAgents
	writes    *writeTimes
	trend     *monitor.Recorder

	// The following fields track the node's lifecycle.

	// built is set when openComponents has succeeded. The peer port and Raft run before that, so
	// their callbacks must check built before they use a component that may not exist yet.
	built atomic.Bool
	// joined is closed when the node has joined a cluster and serves clients.
	joined  chan struct{}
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

func (n *Node) componentLog(name string) *slog.Logger { return n.log.With("component", name) }

// unavailableReason explains why the node does not serve: it has halted, or it is waiting to become
// a member.
func (n *Node) unavailableReason() (reason hawser.Reason, text string) {
	if err := n.Err(); err != nil {
		return "", "this node is stopping after a fatal error: " + err.Error()
	}
	reason, why := hawser.ReasonStarting, "the node is starting"
	if n.bootstrapper != nil && n.bootstrapper.Waiting() != "" {
		reason, why = hawser.ReasonNotInCluster, n.bootstrapper.Waiting()
	}
	if n.joiner != nil && n.joiner.Waiting() != "" {
		reason, why = hawser.ReasonNotInCluster, n.joiner.Waiting()
	}
	if reason == hawser.ReasonNotInCluster && n.port.AnyRefusesSecret() {
		reason = hawser.ReasonSecretDiffers
	}
	return reason, "this node does not belong to a cluster yet: " + why
}

// hasJoined reports whether the node belongs to a cluster and has finished starting its components.
func (n *Node) hasJoined() bool {
	select {
	case <-n.joined:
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
	reason, text := n.unavailableReason()
	return &hawser.Error{Code: hawser.CodeUnavailable, Reason: reason, Msg: text}
}

// halt stops the node from taking further part in the cluster. It does not block. Every component
// uses it as its halt.Func.
func (n *Node) halt(err error) {
	n.haltOnce.Do(func() {
		n.haltErr = err
		n.log.Error("node is stopping after a fatal error", "error", err)
		n.service.Stop()
		// Write the file in the background: the damaged disk may hang, and the process must still
		// end.
		n.quarantining.Go(func() { n.quarantine(err) })
		close(n.done)
	})
}

// quarantine marks the data directory as unusable if err reports damaged or diverged data. Damage
// in an engine file is detected only when that file is read. Without the mark, the node would vote,
// lead and serve again after its next start.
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

// Cluster returns the ID of the node's cluster, the ID of the cluster that it has replaced, and its
// generation. An ID is zero if there is no such cluster.
func (n *Node) Cluster() (id, continues [16]byte, generation hawser.Generation) {
	info := n.machine.Info()
	return info.ClusterID, info.Continues, info.Generation
}

// ClientAddr returns the address at which clients reach the node.
func (n *Node) ClientAddr() string { return n.clientAddr }

// PeerAddr returns the address at which other nodes reach the node.
func (n *Node) PeerAddr() string { return n.peerAddr }

// HTTPAddr returns the address of the probes, the metrics and the handler passed to
// [Node.HandleHTTP].
func (n *Node) HTTPAddr() string { return n.httpAddr }

// Leads reports whether the node is the leader and is ready to serve.
func (n *Node) Leads() bool { return n.proposer.ReadyTerm() != 0 }

// Leadership returns the node's Raft term, and whether the node believes that it is the leader. The
// term is 0 if the node knows no leader.
func (n *Node) Leadership() (term uint64, isLeader bool) {
	term = n.replica.Term() // read first, so that a new term is never paired with an earlier leader
	leader := n.replica.Leader()
	if leader == "" {
		return 0, false
	}
	return term, leader == n.id
}

// Done returns a channel that is closed when the node has halted or was closed.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the reason why the node halted, or nil if it has not halted. Call it after Done is
// closed.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.haltErr
	default:
		return nil
	}
}
