// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
)

// zoneName matches every value of a Kubernetes label.
var zoneName = regexp.MustCompile(`^[A-Za-z0-9._-]{0,63}$`)

func (c Config) checkPlacement() (errs []error) {
	if !zoneName.MatchString(c.Zone) {
		errs = append(errs, fmt.Errorf("zone %q: must have at most 63 letters, digits, '-', '_' and '.'", c.Zone))
	}
	if c.NeverVote && c.BootstrapExpect > 0 {
		errs = append(errs, errors.New("--never-vote and --bootstrap-expect are mutually exclusive, because the nodes that bootstrap a cluster vote; start this node with only --join"))
	}
	return errs
}

func (c Config) placement() policy.Placement {
	return policy.Placement{Zone: c.Zone, NeverVote: c.NeverVote}
}

// placements holds the placement that each other member last reported, so that every node can show the
// zones. Gossip's metadata has no space for them. The zero value is ready to use.
type placements struct {
	reported sync.Map // member ID -> policy.Placement
	// asked holds the boot ID of the process of each member that has answered refreshPlacements. Only
	// that function uses it.
	asked map[string]uint64
}

func (p *placements) learn(id string, resp *peerpb.TermResponse) {
	p.reported.Store(id, membership.PlacementOf(resp))
}

// placementOf returns the placement of a member, or the zero value if it is unknown.
func (n *Node) placementOf(id string) policy.Placement {
	if id == n.id {
		return n.cfg.placement()
	}
	value, _ := n.placements.reported.Load(id)
	placement, _ := value.(policy.Placement)
	return placement
}

// refreshPlacements calls each live member once after that member has started, and forgets the nodes
// that are no longer members.
func (n *Node) refreshPlacements(ctx context.Context) {
	p := &n.placements
	if p.asked == nil {
		p.asked = map[string]uint64{}
	}
	others, gossiped := n.discovery.others(), n.gossipMembers()
	maps.DeleteFunc(p.asked, func(id string, _ uint64) bool { return !slices.Contains(others, id) })
	for id := range p.reported.Range {
		if !slices.Contains(others, id.(string)) {
			p.reported.Delete(id)
		}
	}
	started := slices.DeleteFunc(others, func(id string) bool {
		return gossiped[id].Liveness != gossip.Alive || gossiped[id].Meta.BootID == p.asked[id]
	})
	for id := range async.PollAll(ctx, peerCallTimeout, started, func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return n.callTerm(ctx, id, &peerpb.TermRequest{})
	}) {
		p.asked[id] = gossiped[id].Meta.BootID
	}
}
