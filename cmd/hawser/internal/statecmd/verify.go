// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"cmp"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// VerifyCommand returns the "hawser state verify" command.
func VerifyCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "rebuild every version and compare it with its SHA-256", ArgsUsage: "[PREFIX]",
		Description: `The node that handles the request verifies its own copy of all agents in the namespace,
or of the agents below PREFIX. The exit code is 1 if a version does not match.

Examples:
   hawser state verify
   hawser state verify crew/`,
		Action: func(c *cli.Context) error {
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
				// Verification has no timeout, because its duration grows with the history.
				return verify(env, c, conn, c.Args().First())
			})
		},
	}
}

// VerifyView is the JSON result of "state verify". Keys are stable: add, never rename.
type VerifyView struct {
	Agents   int              `json:"agents"`
	Versions uint64           `json:"versions"`
	Bytes    int64            `json:"bytes"`
	Bad      []badVersionView `json:"bad"`
}

type badVersionView struct {
	Namespace string `json:"namespace"`
	Agent     string `json:"agent"`
	Version   uint64 `json:"version"`
	Reason    string `json:"reason"`
}

func verify(env *cmdutil.Env, c *cli.Context, conn *client.Client, prefix string) error {
	view := VerifyView{Bad: []badVersionView{}}
	var incomplete error
	for agent, err := range conn.Verify(c.Context, prefix) {
		if errors.Is(err, hawser.ErrTooLarge) { // the node reports its lack of memory after the last agent
			incomplete = cmp.Or(errors.Unwrap(err), err) // the wrapper would claim an interruption
			break
		}
		if err != nil {
			return err
		}
		view.Agents++
		view.Versions += agent.Versions
		view.Bytes += agent.Bytes
		for _, bad := range agent.Bad {
			view.Bad = append(view.Bad, badVersionView{agent.Agent.Namespace, agent.Agent.Name, bad.Number, bad.Reason})
			cmdutil.Notef(env.Stderr, "bad: version %d of %s: %s\n", bad.Number, cmdutil.Escape(agent.Agent.String()), cmdutil.Escape(bad.Reason))
		}
	}
	if view.Agents == 0 && prefix != "" {
		cmdutil.Notef(env.Stderr, "hawser: no agents found below %s\n", cmdutil.Escape(prefix))
	}
	err := env.Result(c, view, "%s of %s verified, %d bytes; %d bad\n",
		cmdutil.Plural(view.Versions, "version"), cmdutil.Plural(view.Agents, "agent"), view.Bytes, len(view.Bad))
	if err == nil && len(view.Bad) > 0 {
		err = &hawser.Error{Code: hawser.CodeCorrupt, Op: "verify", Msg: cmdutil.Plural(len(view.Bad), "version") + " cannot be restored; older versions may be intact"}
	}
	return cmp.Or(err, incomplete)
}
