// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/hint"
)

// checkSaves returns the error that it predicts for any save, so that a group of agents is not restored
// partially. It skips the checks that the caller lacks permission for.
func (p *Plan) checkSaves(ctx context.Context, status client.Status) error {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), (*Step).IsUnchanged)
	if len(steps) == 0 {
		return nil
	}
	if err := p.checkAccess(ctx, steps...); err != nil {
		return err
	}
	for _, cond := range status.Conditions {
		if cond.Name == "storage-full" {
			return &hawser.Error{Code: hawser.CodeStorageFull, Op: "restore", Msg: cond.Text}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, p.req.Timeout)
	defer cancel()
	limits, _ := p.conn.Cluster().Limits(ctx)
	for _, l := range limits {
		if l.Namespace == p.conn.Namespace() && !l.Counting {
			return checkQuota(l, steps)
		}
	}
	return nil
}

// checkOwner rejects a step whose agent currently has an owner, unless the restore is forced.
func (p *Plan) checkOwner(ctx context.Context, s *Step) error {
	if p.req.Force || !s.To.Fenced {
		return nil
	}
	info, err := p.show(ctx, s.To.ID)
	if err != nil || info.Owner == "" {
		return err
	}
	return hint.Addf(&hawser.FencedError{Agent: info.ID, Epoch: info.Epoch, Owner: info.Owner},
		"stop the owner, or add --force to end its claim; the next owner resumes from the restored version")
}

// checkAccess rejects the steps that an owner or the caller's role would prevent.
func (p *Plan) checkAccess(ctx context.Context, steps ...*Step) error {
	for _, s := range steps {
		if err := p.checkOwner(ctx, s); err != nil {
			return err
		}
	}
	for _, s := range steps {
		ctx, cancel := context.WithTimeout(ctx, p.req.Timeout)
		x, _ := p.conn.Access().Explain(ctx, "", "save", s.To.ID.Name)
		cancel()
		if !x.Enforced {
			break
		}
		if !x.Allowed {
			return hawser.Errorf(hawser.CodePermissionDenied, "restore", s.To.ID.String(), "%s needs the role %s for this agent", x.Identity, x.Needed)
		}
	}
	return nil
}

// checkQuota returns an error if restoring the given agents would exceed a quota of their
// namespace. For the quota on bytes, it checks only that the quota is not yet used up, because the
// stored size of a version is unknown until it is saved.
func checkQuota(l client.Limited, steps []*Step) error {
	created := uint64(0)
	for _, s := range steps {
		if s.To.Version == nil {
			created++
		}
	}
	for _, limit := range []struct {
		what              string
		used, adds, quota uint64
	}{
		{"agents", l.Used.Agents, created, l.Limits.Agents},
		{"versions", l.Used.Versions, uint64(len(steps)), l.Limits.Versions},
		{"bytes", l.Used.Bytes, 1, l.Limits.Bytes},
	} {
		if limit.quota != 0 && limit.adds != 0 && limit.used+limit.adds > limit.quota {
			return hawser.Errorf(hawser.CodeStorageFull, "restore", "",
				"namespace %q uses %d %s of its limit of %d, and the restore needs more; remove data, or raise the limit with \"hawser limits set\"",
				l.Namespace, limit.used, limit.what, limit.quota)
		}
	}
	return nil
}
