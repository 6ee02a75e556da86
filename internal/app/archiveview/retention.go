// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Policies returns the retention policies of a namespace, and the one that applies below prefix. That
// policy is nil if the default applies.
func (v View) Policies(ctx context.Context, namespace, prefix string) (all []hawser.Policy, source *hawser.Policy, err error) {
	err = eachOf(ctx, v, v.archive.ClusterRange(), func(p *snapshot.Policy, _ snapshot.Range) error {
		if p.Namespace != namespace {
			return nil
		}
		all = append(all, p.Policy)
		if p.Prefix == "" || strings.HasPrefix(prefix+"/", p.Prefix+"/") { // a longer prefix comes later
			source = &p.Policy
		}
		return nil
	})
	if err == nil && source == nil { // an archive of a prefix lacks the policies above that prefix
		err = v.checkNamespace("retention policies", namespace)
	}
	return all, source, err
}
