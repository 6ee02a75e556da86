// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"iter"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// NamespaceListCommand returns the "hawser namespace list" command.
func NamespaceListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list namespaces and their storage use",
		Description: `STORED is the total size of the versions of live agents. DELETED is the size of deleted
agents that can still be undeleted. With more than 10,000 agents in the cluster, the sizes
are up to a minute old. A namespace's size is shown only if you may read the whole namespace.

Examples:
   hawser namespace list
   hawser namespace list -o json`,
		Flags: []cli.Flag{cmdutil.LimitFlag()},
		Action: cmdutil.ListAction(env, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[client.NamespaceSize, error] {
			return explainSizes(env, conn.NamespaceSizes(ctx, cmdutil.LimitPlusOne(limit)))
		}, viewNamespace, namespaceColumns),
	}
}

// explainSizes yields sizes unchanged. If any size is missing, it prints the possible reasons to
// stderr once.
func explainSizes(env *cmdutil.Env, sizes iter.Seq2[client.NamespaceSize, error]) iter.Seq2[client.NamespaceSize, error] {
	return func(yield func(client.NamespaceSize, error) bool) {
		notified := false
		for s, err := range sizes {
			if err == nil && s.CountedAt.IsZero() && !notified {
				notified = true
				cmdutil.Notef(env.Stderr, "hawser: sizes are missing: you lack read access to a whole namespace\n")
			}
			if !yield(s, err) {
				return
			}
		}
	}
}

var namespaceColumns = cmdutil.Columns[client.NamespaceSize]{
	Header: []string{"NAMESPACE", "AGENTS", "VERSIONS", "STORED", "DELETED"},
	Row: func(s client.NamespaceSize) []string {
		if s.CountedAt.IsZero() {
			return []string{s.Namespace, "", "", "", ""}
		}
		return []string{s.Namespace, cmdutil.FormatUint(s.Agents), cmdutil.FormatUint(s.Versions), cmdutil.FormatBytes(s.StoredSize), cmdutil.FormatBytes(s.DeletedSize)}
	},
}

// NamespaceView is the JSON form of a namespace. It omits an unknown size.
type NamespaceView struct {
	Namespace string `json:"namespace"`
	*jsonview.NamespaceSize
}

func viewNamespace(s client.NamespaceSize) NamespaceView {
	if s.CountedAt.IsZero() {
		return NamespaceView{Namespace: s.Namespace}
	}
	return NamespaceView{s.Namespace, (*jsonview.NamespaceSize)(&s)}
}
