// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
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
		errs = append(errs, errors.New("--never-vote and --bootstrap-expect are mutually exclusive, "+
			"because the nodes that bootstrap a cluster vote; start this node with only --join"))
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

// keepOnly forgets all nodes except the given members.
func (p *placements) keepOnly(members []string) {
	for id := range p.asked {
		if !slices.Contains(members, id) {
			delete(p.asked, id)
		}
	}
	for id := range p.reported.Range {
		if !slices.Contains(members, id.(string)) {
			p.reported.Delete(id)
		}
	}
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
	others := n.discovery.others()
	p.keepOnly(others)

	gossiped := n.gossipMembers()
	var started []string
	for _, id := range others {
		member := gossiped[id]
		if member.Liveness == gossip.Alive && member.Meta.BootID != p.asked[id] {
			started = append(started, id)
		}
	}
	ask := func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return n.callTerm(ctx, id, &peerpb.TermRequest{}) // records the placement
	}
	for id := range async.PollAll(ctx, peerCallTimeout, started, ask) {
		p.asked[id] = gossiped[id].Meta.BootID
	}
}

// votersFile is the file in the data directory with the last [membership.Size]. Without it, a restarted
// leader would mistake four of five voters for a swap among three.
const votersFile = "voters.json"

// saveSize writes votersFile if the node has a zone. Only the rules for zones need the file.
func (n *Node) saveSize(size membership.Size) error {
	if n.cfg.Zone == "" {
		return nil
	}
	return writeHint(n.dir, votersFile, size)
}
