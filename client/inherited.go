// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"strings"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// local returns the name of an agent within the client's namespace. That is name itself, except
// for the value of HAWSER_AGENT under "hawser agent run", which begins with the namespace.
func (c *Client) local(name string) string {
	rest, ok := strings.CutPrefix(name, c.cfg.Namespace+"/")
	if ok && c.cfg.inherited.Resource == hawser.ResourceClaim.String()+":"+name {
		return rest
	}
	return name
}

// inherit returns the claim that "hawser agent run" holds for this process, or nil if that claim
// has ended. Queuing for the agent instead would deadlock. The returned claim has no lease: the
// parent process renews it, and stops this process if it is lost.
func (a *Agent) inherit(ctx context.Context) (*Claim, error) {
	found, err := a.Owner(ctx)
	if err != nil || len(found.Holders) == 0 || found.Holders[0].Token != a.token || found.Holders[0].Ending {
		return nil, err
	}
	c := &Claim{hold: &hold{resource: claimOf(a.id), grant: &hawserv1.AcquireResponse{Token: a.token}}, agent: a}
	switch head, err := a.Restore(ctx, WithoutMessages()); {
	case err == nil:
		c.head = &head.Version
	case !errors.Is(err, hawser.ErrNotFound) && !errors.Is(err, hawser.ErrCorrupt):
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return c, nil
}
