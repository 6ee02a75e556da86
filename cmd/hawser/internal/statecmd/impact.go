// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// ImpactCommand returns the "hawser state impact" command.
func ImpactCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "impact", Usage: "list the versions that were computed from a version", ArgsUsage: "AGENT@VERSION",
		Description: `A save can name the versions that it was computed from (--derived-from). This
command lists every version that depends on the given version, directly or indirectly.
That includes versions that consumed messages which the given version sent. It also
includes later versions of the same agent, unless the agent was rolled back to an
independent version.

Example:
   hawser state impact researcher-7@1`,
		Action: cmdutil.OnlineWorking(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			ref, err := cmdutil.ParseVersionRef(c, c.Args().First())
			if err != nil {
				return err
			}
			impact, err := conn.Impact(ctx, ref)
			if err != nil {
				return err
			}
			if impact.Truncated {
				cmdutil.Notef(env.Stderr, "hawser: the list is incomplete: more agents are affected\n")
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(viewImpact(impact))
			}
			if len(impact.Affected) == 0 {
				cmdutil.Notef(env.Stderr, "no version depends on %s\n", cmdutil.Escape(ref.String()))
				return nil
			}
			t := cmdutil.NewTable("AGENT", "VERSIONS", "FIRST", "LAST", "VIA")
			for _, a := range impact.Affected {
				t.Add(a.Agent.String(), strconv.Itoa(len(a.Versions)), cmdutil.FormatUint(a.Versions[0]), cmdutil.FormatUint(a.Versions[len(a.Versions)-1]), a.Via.String())
			}
			return t.Write(env.Stdout)
		}),
	}
}

// ImpactView is the JSON result of "state impact". Keys are stable: add, never rename.
type ImpactView struct {
	Affected  []affectedView `json:"affected"`
	Truncated bool           `json:"truncated"`
}

type affectedView struct {
	Namespace string   `json:"namespace"`
	Agent     string   `json:"agent"`
	Versions  []uint64 `json:"versions"`
	Via       string   `json:"via"`
}

func viewImpact(impact client.Impact) ImpactView {
	return ImpactView{jsonview.All(impact.Affected, func(a client.Affected) affectedView {
		return affectedView{a.Agent.Namespace, a.Agent.Name, a.Versions, a.Via.String()}
	}), impact.Truncated}
}
