// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
)

// HoldUntilFinished is the [Config.HoldUpgrade] that only "hawser cluster finish-upgrade" ends.
const HoldUntilFinished time.Duration = math.MaxInt64

// holdLeft returns for how much longer this node wants the feature level to stay as it is. Each node
// counts from its own start, so that neither a wrong clock nor a new leader ends a hold early.
func (n *Node) holdLeft() time.Duration {
	if n.cfg.HoldUpgrade == HoldUntilFinished {
		return HoldUntilFinished
	}
	return max(n.cfg.HoldUpgrade-time.Since(n.started), 0)
}

// upgrade is what a leader knows of the feature levels of its cluster.
type upgrade struct {
	// level is that of the cluster. known is the highest level that all members know who answer.
	level, known uint32
	// silent members may be on their way back to the earlier version. older members run it.
	silent, older []string
	// holders want the level to stay, the most patient of them for the time left.
	holders []string
	left    time.Duration
}

// upgrade looks at the members. The node must lead.
func (n *Node) upgrade() *upgrade {
	u := &upgrade{level: n.machine.Info().Level, known: fsm.MaxLevel}
	if u.level == fsm.MaxLevel {
		return u
	}
	u.add(n.id, fsm.MaxLevel, n.holdLeft())
	for _, m := range n.others() {
		if m.answers {
			u.add(m.ID, m.last.FeatureLevel, m.last.Hold)
		} else {
			u.silent = append(u.silent, m.ID)
		}
	}
	u.releaseIfNew(n.dir.Node().State().ClusterID)
	return u
}

// releaseIfNew drops the holds of a new cluster, which has no version to go back to. A cluster with
// safe defaults is at level 1 only while it is new: every version that founds one knows level 2.
func (u *upgrade) releaseIfNew(id membership.ClusterID) {
	if u.level == table.Level1 && id.HasSafeDefaults() {
		u.holders, u.left = nil, 0
	}
}

func (u *upgrade) add(id string, level uint32, hold time.Duration) {
	if u.known = min(u.known, level); level < fsm.MaxLevel {
		u.older = append(u.older, id)
	}
	if hold > 0 {
		u.holders, u.left = append(u.holders, id), max(u.left, hold)
	}
}

// due returns the level that the cluster takes by itself now.
func (u *upgrade) due() uint32 {
	if len(u.silent)+len(u.holders) > 0 {
		return u.level
	}
	return u.known
}

// checkUpgraded returns an error unless every member is known to run this version.
func (u *upgrade) checkUpgraded() error {
	switch {
	case len(u.older) > 0:
		return &hawser.Error{
			Code: hawser.CodeRefused, Op: "finish upgrade",
			Msg: "an earlier version still runs on " + strings.Join(u.older, ", ") + "; upgrade every node first",
		}
	case len(u.silent) > 0:
		return &hawser.Error{
			Code: hawser.CodeUnavailable, Op: "finish upgrade",
			Msg: "the leader has no answer from " + strings.Join(u.silent, ", ") + "; start every node with the new version, or remove those that are gone",
		}
	}
	return nil
}

func upgradeHeld(s *sight) []condition.Finding {
	u := s.upgrade
	if u == nil || len(u.holders) == 0 || u.known <= u.level {
		return nil
	}
	until := "until you run \"hawser cluster finish-upgrade\""
	if u.left != HoldUntilFinished {
		until = fmt.Sprintf("for another %v, or %s", u.left.Round(time.Second), until)
	}
	return []condition.Finding{{Text: fmt.Sprintf("the upgrade from feature level %d to %d is held by --hold-upgrade of %s, %s. "+
		"New features are off, and each node can go back to the earlier version", u.level, u.known, strings.Join(u.holders, ", "), until)}}
}
