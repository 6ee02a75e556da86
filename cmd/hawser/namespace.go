// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

func (p *program) namespaceList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the namespaces and what they store",
		Description: `STORED sums up the versions of live agents. DELETED is what deleted agents store
for as long as they can be undeleted. With more than 10,000 agents in the cluster, the
sizes are up to a minute old. You see the size of a namespace only if you may read all of it.

Examples:
   hawser namespace list
   hawser namespace list -o json`,
		Flags: []cli.Flag{limitFlag()},
		Action: listed(p, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[client.NamespaceSize, error] {
			return p.explainSizes(conn.NamespaceSizes(ctx, beyond(limit)))
		}, viewNamespace, namespaceColumns),
	}
}

// explainSizes yields sizes unchanged. If any size is missing, it prints the possible reasons to
// stderr once.
func (p *program) explainSizes(sizes iter.Seq2[client.NamespaceSize, error]) iter.Seq2[client.NamespaceSize, error] {
	return func(yield func(client.NamespaceSize, error) bool) {
		told := false
		for s, err := range sizes {
			if err == nil && s.CountedAt.IsZero() && !told {
				told = true
				say(p.stderr, "hawser: sizes are missing: you may not read all of a namespace, or a node runs an older release\n")
			}
			if !yield(s, err) {
				return
			}
		}
	}
}

var namespaceColumns = columns[client.NamespaceSize]{
	[]string{"NAMESPACE", "AGENTS", "VERSIONS", "STORED", "DELETED"},
	func(s client.NamespaceSize) []string {
		if s.CountedAt.IsZero() {
			return []string{s.Namespace, "", "", "", ""}
		}
		return []string{s.Namespace, number(s.Agents), number(s.Versions), byteCount(s.StoredSize), byteCount(s.DeletedSize)}
	},
}

// namespaceView is the JSON form of a namespace. It omits an unknown size.
type namespaceView struct {
	Namespace string `json:"namespace"`
	*jsonview.NamespaceSize
}

func viewNamespace(s client.NamespaceSize) namespaceView {
	if s.CountedAt.IsZero() {
		return namespaceView{Namespace: s.Namespace}
	}
	return namespaceView{s.Namespace, (*jsonview.NamespaceSize)(&s)}
}
