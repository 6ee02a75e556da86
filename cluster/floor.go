// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

// This file keeps a node from serving below the floor, [fsm.MinLevel]. A leader raises the feature level
// in its first entry. That entry would stop every member of an earlier release, and end a held upgrade.
// So while such a member responds, the leader hands over to it instead, and the cluster continues
// without this node.

// floorPollTimeout limits the wait for the members' feature levels. It allows for opening a connection.
const floorPollTimeout = 1500 * time.Millisecond

// floorRemedy is the advice for a cluster that cannot leave the levels below the floor.
const floorRemedy = `if the cluster holds an upgrade, run "hawser cluster finish-upgrade" with the version that it runs; ` +
	"otherwise stop all nodes, and start them all with this version"

// firstLevel implements the field FirstLevel of propose.Config.
func (n *Node) firstLevel(ctx context.Context, term uint64) (uint32, error) {
	if err := n.replica.barrier(ctx); err != nil { // until then, an empty state does not prove a new cluster
		return 0, err
	}
	info := n.machine.Info()
	if info.Level >= fsm.MinLevel {
		return 0, nil
	}
	level, older := chooseFirstLevel(info.ClusterID == [16]byte{}, n.pollMembers(ctx, term))
	if len(older) > 0 {
		return 0, errors.Join(errors.New(describeFloor(info.Level, older)), n.stepDownFor(ctx, older))
	}
	return level, ctx.Err()
}

// chooseFirstLevel returns the level to which a cluster below the floor rises, and the members that forbid
// that. A new cluster starts at the newest level that its responding members support. Any other cluster rises
// to the floor, and then follows the rules of an upgrade. The hold of a member of this version does not count,
// because such a member could never serve.
func chooseFirstLevel(isNew bool, members map[string]*peerpb.TermResponse) (level uint32, older []string) {
	level = fsm.MinLevel
	if isNew {
		level = fsm.MaxLevel
	}
	for _, id := range slices.Sorted(maps.Keys(members)) {
		supported := members[id].GetFeatureLevel()
		level = min(level, supported)
		isHolding := !isNew && supported < fsm.MaxLevel && members[id].GetHoldNanos() > 0
		if supported < fsm.MinLevel || isHolding {
			older = append(older, id)
		}
	}
	return level, older
}

// pollMembers returns the status of the other members that are running.
func (n *Node) pollMembers(ctx context.Context, term uint64) map[string]*peerpb.TermResponse {
	others := n.otherMemberIDs()
	answers := async.PollAll(ctx, floorPollTimeout, others, func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return peer.Call(ctx, n.port, id, peerpb.PeerClient.Term, &peerpb.TermRequest{Leader: n.id, Term: term}, grpc.WaitForReady(true))
	})
	addLateMembers(answers, others, n.olderLevels())
	return answers
}

// addLateMembers adds the members that have not answered in time, as behind a slow link, although gossip
// knows their levels. Gossip does not show a hold, so each counts as holding.
func addLateMembers(answers map[string]*peerpb.TermResponse, members []string, levels map[string]uint32) {
	for _, id := range members {
		if level, isKnown := levels[id]; isKnown && answers[id] == nil {
			answers[id] = &peerpb.TermResponse{FeatureLevel: level, HoldNanos: int64(HoldUntilFinished)}
		}
	}
}

// olderLevels returns the feature levels of the nodes that run an earlier version, according to gossip.
func (n *Node) olderLevels() map[string]uint32 {
	levels := map[string]uint32{}
	for id, m := range n.gossipMembers() {
		if m.Liveness == gossip.Alive && m.MetaKnown && m.Meta.FeatureLevel < fsm.MaxLevel {
			levels[id] = m.Meta.FeatureLevel
		}
	}
	return levels
}

// stepDownFor transfers the leadership to one of the given members. If none of them votes, this node
// remains the leader, but does not serve.
func (n *Node) stepDownFor(ctx context.Context, members []string) (err error) {
	for _, voter := range n.replica.voters() {
		if slices.Contains(members, voter) {
			if err = n.replica.Transfer(ctx, voter); err == nil {
				return nil
			}
		}
	}
	return err
}

// checkFloor returns an error while the cluster is below the floor. Clients retry it at another node.
func (n *Node) checkFloor() error {
	why := n.belowFloor()
	switch {
	case why == "":
		return nil
	case !n.hasLeader():
		return &hawser.Error{Code: hawser.CodeUnavailable, Reason: hawser.ReasonNoLeader, Msg: "the cluster has no leader at the moment"}
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Msg: why}
}

// belowFloor describes a cluster that is below the floor. It returns "" for any other cluster, and before
// this node has applied the first entry of a leader.
func (n *Node) belowFloor() string {
	info := n.machine.Info()
	if !isBelowFloor(info) {
		return ""
	}
	older := n.olderLevels()
	if len(older) == 0 {
		return fmt.Sprintf("the leader has not yet raised the feature level from %d", info.Level)
	}
	return describeFloor(info.Level, slices.Sorted(maps.Keys(older)))
}

func isBelowFloor(info fsm.Info) bool {
	return info.ClusterID != [16]byte{} && info.Level < fsm.MinLevel
}

func describeFloor(level uint32, older []string) string {
	return fmt.Sprintf("the cluster is at feature level %d, and an earlier version runs on %s, but this node serves only from level %d on; %s",
		level, strings.Join(older, ", "), fsm.MinLevel, floorRemedy)
}

// checkHold refuses --hold-upgrade for a directory below the floor, because the first leader of this version
// would end the hold. It runs before Raft starts, so the earlier version can still use the directory.
func (n *Node) checkHold(unapplied iter.Seq[fsm.Entry]) error {
	if n.cfg.HoldUpgrade == 0 || !endsBelowFloor(n.machine.Info(), unapplied) {
		return nil
	}
	return &halt.Error{
		Reason: halt.Directory, Where: n.dir.Path(),
		Err: fmt.Errorf("the data is below feature level %d, so this version cannot hold its upgrade", fsm.MinLevel),
		Hint: "take a backup with the earlier version, stop all nodes, and start them with this version and without --hold-upgrade; " +
			`if the cluster holds an earlier upgrade, run "hawser cluster finish-upgrade" first`,
	}
}

// endsBelowFloor reports whether a state would be below the floor after the rest of its log. A node that was
// killed may not know that those entries are committed, so its state can still be empty. A new cluster never
// ends below the floor, because its first command shares an entry with the raise.
func endsBelowFloor(info fsm.Info, unapplied iter.Seq[fsm.Entry]) bool {
	if info.Level >= fsm.MinLevel {
		return false
	}
	isBelow := isBelowFloor(info)
	for entry := range unapplied {
		if entry.Kind != fsm.EntryCommand {
			continue
		}
		if reachesFloor(entry) {
			return false
		}
		isBelow = true
	}
	return isBelow
}

// reachesFloor reports whether an entry with commands raises the feature level to the floor or above.
func reachesFloor(entry fsm.Entry) bool {
	batch, err := fsm.DecodeBatch(entry.Data)
	return err == nil && slices.ContainsFunc(batch.Commands, func(c fsm.Command) bool {
		raise, ok := c.(*fsm.RaiseLevel)
		return ok && raise.Level >= fsm.MinLevel
	})
}
