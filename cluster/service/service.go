// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/leader/commit"
	"github.com/hawserdb/hawser/cluster/leader/dispatch"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/cluster/leader/lease"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/streams"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Proposer submits commands on the leader.
type Proposer interface {
	// Submit returns the result of applying c. It fails with hawser.ErrNotLeader or
	// hawser.ErrUnavailable if c was not and will not be executed, and with
	// hawser.ErrOutcomeUnknown if it may have been.
	Submit(ctx context.Context, c fsm.Command) (fsm.Result, error)
}

// Reads provides a barrier for linearizable reads.
type Reads interface {
	// Wait returns when the machine reflects every write that was
	// acknowledged anywhere before the call.
	Wait(ctx context.Context) error
	// Distance returns the time that Wait spends on the network, or 0 if the other nodes are near.
	Distance() time.Duration
}

// Members changes the cluster configuration. Its methods run on the leader.
type Members interface {
	AwaitPromotable(ctx context.Context, nodes []string) error
	Promote(ctx context.Context, node string, expect uint64) error
	Remove(ctx context.Context, node string, expect uint64, force bool) error
	Transfer(ctx context.Context, node string) error
}

// Backend is the node behind a Service. All fields are required.
type Backend struct {
	// Self is the node's ServerID.
	Self    string
	Machine *fsm.Machine
	// Gate limits the node's concurrent rebuilds of versions.
	Gate     *scrub.Gate
	Proposer Proposer
	Reads    Reads
	Members  Members
	// SharesSyncs is [propose.Proposer.SharesSyncs]. It may be nil.
	SharesSyncs func() bool
	// Leases tracks lease deadlines while the node is the leader, Health tracks the health of
	// instances, and Hub delivers this node's events.
	Leases *lease.Manager
	Health *health.Manager
	Hub    *watch.Hub
	// Streams serves this node's readers of output streams.
	Streams *streams.Hub
	// Dispatcher gives due agents to waiting workers while the node is the leader.
	Dispatcher *dispatch.Dispatcher
	// Coordinator collects the votes of transactions while the node is the leader.
	Coordinator *commit.Coordinator
	// Leader returns the leader and its client address, if known.
	Leader func() wire.Leader
	// Now returns the node's view of the cluster time. It may lag on a follower.
	Now func() time.Time
	// LeaderTime asks the leader for the cluster time.
	LeaderTime func(context.Context) (time.Time, error)
	// BackupLocation describes the node's location for scheduled backups. The Service adds the header.
	BackupLocation func(context.Context) (*hawserv1.BackupLocationResponse, error)
	// Term returns the Raft term, for diagnosis.
	Term func() uint64
	// Conn returns a connection to a node's peer port.
	Conn func(node string) (*grpc.ClientConn, error)
	// Compact immediately frees the space of deleted data in the node's store, and returns the
	// resulting disk usage.
	Compact func(context.Context) (Disk, error)
	// AdvanceClock moves the node's test clock forward. It fails unless HasTestClock is set.
	AdvanceClock func(ctx context.Context, by time.Duration) error
	// SkipTime is like AdvanceClock, but waits for the workers at each timer. It returns the time of the next
	// timer, or the zero time.
	SkipTime     func(ctx context.Context, by time.Duration) (next time.Time, err error)
	HasTestClock bool
	// Trend returns the node's own data points for the last day.
	Trend func() []*hawserv1.TrendPoint
	// Access authorizes calls.
	Access *authz.Guard
	// CheckUpgraded returns an error unless every member supports [fsm.MaxLevel]. It runs on the
	// leader.
	CheckUpgraded func() error
	// CheckFloor returns an error if the cluster is known to be below [fsm.MinLevel].
	CheckFloor func() error
	// LastCopy returns all the data that the node has, including uncommitted entries.
	LastCopy func(context.Context) (LastCopy, error)
	// Describe returns the node's own view of itself and the cluster. The
	// Service adds the header.
	Describe func() *hawserv1.StatusResponse

	// [Service.Start] sets the following fields. The field staging counts the bytes that multi-part
	// saves have announced that they will upload.
	leaderTimeouts *leaderTimeouts
	scheduler      *uploadScheduler
	staging        *flowcontrol.FairSemaphore
	patched        *patchedStates
}

// Disk is a node's disk usage in bytes.
type Disk struct {
	Engine, Log int64
	// LogAppended is the total number of bytes appended to the log.
	LogAppended int64
}

// Service implements the State, Archive, Coordination, Transactions, Messages,
// Queues, Streams, Health, Watch, Access and Cluster services. Make one with [New].
type Service struct {
	hawserv1.UnimplementedStateServer
	hawserv1.UnimplementedClusterServer
	hawserv1.UnimplementedArchiveServer
	hawserv1.UnimplementedCoordinationServer
	hawserv1.UnimplementedWatchServer
	hawserv1.UnimplementedTransactionsServer
	hawserv1.UnimplementedMessagesServer
	hawserv1.UnimplementedCutsServer
	hawserv1.UnimplementedEffectsServer
	hawserv1.UnimplementedHealthServer
	hawserv1.UnimplementedAccessServer
	hawserv1.UnimplementedQueuesServer
	hawserv1.UnimplementedStreamsServer

	backend atomic.Pointer[Backend]
	forests health.Forests
	evictor sessionEvictor
	answers answerMarks
	sizes   sizeCache
	stopped atomic.Bool
	waiting func() (hawser.Reason, string)
	// streamPacer paces the writers of output streams while the node is the leader.
	streamPacer streams.Pacer
	// These channels are semaphores for expensive calls:
	//   - uploads limits multi-part saves, and slowUploads limits those with slow senders.
	//   - unpacking limits the decompression of large states, and bridging the deltas across keyframes.
	//   - verifying, impacts, exporting and importing limit Verify, Impact, Export and Import
	//     calls.
	uploads, slowUploads, unpacking, bridging, verifying, impacts, exporting, importing chan struct{}
	// choosing is a lock that is held while a ClaimAny call chooses and claims agents. It guards
	// the field free.
	choosing chan struct{}
	free     *freeAgents
}

// New returns a Service without a backend. Until Start is called, waiting describes what the node
// is waiting for.
func New(waiting func() (hawser.Reason, string)) *Service {
	return &Service{
		waiting: waiting, uploads: make(chan struct{}, maxUploads), slowUploads: make(chan struct{}, maxUploads),
		bridging:  make(chan struct{}, maxBridges),
		unpacking: make(chan struct{}, maxDecompressions), verifying: make(chan struct{}, maxVerifying), impacts: make(chan struct{}, maxImpacts),
		exporting: make(chan struct{}, maxExports), importing: make(chan struct{}, 1),
		choosing: make(chan struct{}, 1), free: &freeAgents{},
	}
}

// Register registers the services that other nodes may call, which is all of them except Watch.
func (s *Service) Register(server grpc.ServiceRegistrar) {
	for _, desc := range []*grpc.ServiceDesc{
		&hawserv1.State_ServiceDesc, &hawserv1.Cluster_ServiceDesc, &hawserv1.Archive_ServiceDesc, &hawserv1.Coordination_ServiceDesc,
		&hawserv1.Transactions_ServiceDesc, &hawserv1.Messages_ServiceDesc, &hawserv1.Cuts_ServiceDesc, &hawserv1.Effects_ServiceDesc,
		&hawserv1.Health_ServiceDesc, &hawserv1.Access_ServiceDesc, &hawserv1.Queues_ServiceDesc, &hawserv1.Streams_ServiceDesc,
	} {
		server.RegisterService(desc, s)
	}
}

// Start makes the Service accept calls, unless Stop was called.
func (s *Service) Start(b *Backend) {
	b.leaderTimeouts, b.scheduler, b.staging = new(leaderTimeouts), newUploadScheduler(), flowcontrol.NewFairSemaphore(history.MaxStaged, 1)
	b.patched = new(patchedStates)
	s.backend.Store(b)
	if s.stopped.Load() {
		s.backend.Store(nil)
	}
}

// Stop permanently stops the Service from accepting calls.
func (s *Service) Stop() {
	s.stopped.Store(true)
	s.backend.Store(nil)
}

func (s *Service) ready() (*Backend, error) {
	if b := s.backend.Load(); b != nil {
		return b, nil
	}
	reason, text := s.waiting()
	return nil, &hawser.Error{Code: hawser.CodeUnavailable, Reason: reason, Msg: text}
}

// open returns the backend as the method ready does, but also fails while an archive is being
// restored, because the agents' state is then incomplete, and below [fsm.MinLevel].
func (s *Service) open() (*Backend, error) {
	b, err := s.ready()
	switch {
	case err != nil:
		return nil, err
	case b.Machine.Info().Importing:
		return b, errImporting()
	case b.Machine.Info().Level < fsm.MinLevel:
		return b, b.CheckFloor()
	}
	return b, nil
}

func errImporting() error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "an archive is being restored into this cluster; wait for the restore to finish"}
}

// acquireSlot acquires the semaphore slots for an expensive call, and returns a function that
// releases it. It fails immediately if the semaphore is full.
func acquireSlot(slots chan struct{}, what string) (release func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	default:
		return nil, &hawser.Error{Code: hawser.CodeOverloaded, Op: what, Msg: "this node is at its limit of concurrent calls of this kind; retry later"}
	}
}

// hint returns the leader's ID and address, for errors that redirect the caller.
func (s *Service) hint() wire.Leader {
	if b := s.backend.Load(); b != nil {
		return b.Leader()
	}
	return wire.Leader{}
}

// header returns the response header for the state described by info. A write passes its own
// revision.
func (b *Backend) header(info fsm.Info, revision hawser.Revision) *hawserv1.Header {
	leader, now := b.Leader(), b.Now()
	m := &struct { // allocate the header and its parts at once
		header          hawserv1.Header
		time            timestamppb.Timestamp
		cluster, before wire.ClusterID
	}{cluster: info.ClusterID, before: info.Continues}
	m.time.Seconds, m.time.Nanos = now.Unix(), int32(now.Nanosecond()) //nolint:gosec // nanoseconds are below 1e9
	h := &m.header
	h.Generation, h.Revision, h.MachineTime = uint64(info.Generation), uint64(revision), &m.time
	h.Node, h.Leader, h.LeaderAddress, h.Term = b.Self, leader.ID, leader.Address, b.Term()
	h.ClusterId = m.cluster[:]
	h.HasTestClock = b.HasTestClock
	if !m.before.IsZero() {
		h.Continues = m.before[:]
	}
	return h
}

// nodeHeader returns a response header for the node's current state.
func (b *Backend) nodeHeader() *hawserv1.Header {
	info := b.Machine.Info()
	return b.header(info, info.Revision)
}

// headerOf returns the header for a response that was read from view.
func (b *Backend) headerOf(view *fsm.View) *hawserv1.Header {
	info := view.Info()
	return b.header(info, info.Revision)
}

// headerAfter returns the header for the response to a command.
func (b *Backend) headerAfter(result fsm.Result) *hawserv1.Header {
	return b.header(b.Machine.Info(), result.Revision)
}

// maxCall is the timeout for a call without a deadline.
const maxCall = 30 * time.Second
