// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// StateJSONHelp describes the output of [PrintState] with -o json and without a file.
const StateJSONHelp = `prints the metadata together with the key "content", or "content_base64" if the state is not JSON.`

// RestoreCommand returns the "hawser state restore" command.
func RestoreCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Aliases: []string{"get"}, Usage: "write a version of an agent's state to stdout or a file", ArgsUsage: "AGENT[@VERSION]",
		Description: `The command only reads. It writes the bytes exactly as they were saved, after verifying
their SHA-256. A file is replaced atomically. With -o json and a file, the version's
metadata is written to stdout. On a terminal, control characters are escaped, as in \x1b.

With --at and without a file, -o json ` + StateJSONHelp + `

Examples:
   hawser state restore researcher-7
   hawser state get researcher-7@1 -f state.json
   hawser state get researcher-7 --at 14:05`,
		Flags: append(VersionFlags("restore"), FileFlag()),
		Action: func(c *cli.Context) error {
			if wantsStateInJSON(env, c) && !c.IsSet(cmdutil.FlagAt) {
				return cmdutil.UsageError("-o json writes the metadata to stdout, so the state needs a file: add -f FILE")
			}
			return cmdutil.WithTransfer(c, func(ctx context.Context, conn *client.Client) error {
				restored, err := atVersion(ctx, c, conn, func(name string, version uint64) (client.Checkpoint, error) {
					return conn.Agent(name).Restore(ctx, client.AtVersion(version))
				})
				if err != nil {
					return err
				}
				return PrintState(env, c, restored.Version, restored.State)
			})
		},
	}
}

// FileFlag returns the --file flag that [PrintState] reads.
func FileFlag() cli.Flag {
	return &cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write to `FILE`; - is stdout"}
}

func writesFile(c *cli.Context) bool {
	path := c.String(cmdutil.FlagFile)
	return path != "" && path != "-"
}

// wantsStateInJSON reports whether the command has -o json and no file. HAWSER_OUTPUT does not count,
// because it is meant for all commands.
func wantsStateInJSON(env *cmdutil.Env, c *cli.Context) bool {
	return cmdutil.WantsJSON(c) && !writesFile(c) && env.Getenv(cmdutil.EnvVarName(c.Command, cmdutil.FlagOutput)) == ""
}

// stateView is the JSON form of a state with its version. Exactly one of State and Base64 is set.
type stateView struct {
	cmdutil.VersionView
	State  json.RawMessage `json:"content,omitempty"`
	Base64 []byte          `json:"content_base64,omitzero"`
}

func viewState(v hawser.Version, state []byte) stateView {
	if utf8.Valid(state) && json.Valid(state) {
		return stateView{VersionView: cmdutil.NewVersionView(v), State: state}
	}
	return stateView{VersionView: cmdutil.NewVersionView(v), Base64: append([]byte{}, state...)}
}

// PrintState writes a state to stdout or to --file.
func PrintState(env *cmdutil.Env, c *cli.Context, v hawser.Version, state []byte) error {
	if wantsStateInJSON(env, c) {
		return env.WriteJSON(viewState(v, state))
	}
	if !writesFile(c) {
		_, err := env.Stdout.Write(state)
		return err
	}
	if err := cmdutil.WriteFile(c.String(cmdutil.FlagFile), state); err != nil {
		return err
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(cmdutil.NewVersionView(v))
	}
	_, err := fmt.Fprintf(env.Stderr, "restored version %d of %s: %d bytes, sha256 %s\n", v.Number, cmdutil.Escape(v.Agent.String()), v.Size, v.SHA256)
	return err
}
