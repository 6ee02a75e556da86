// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// VersionsCommand returns the "hawser state versions" command.
func VersionsCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "versions", Usage: "list the versions of an agent, newest first", ArgsUsage: "AGENT",
		Description: "NOTE explains rollbacks, forks and saves during a step. A rollback to a cut adds a version to every\n" +
			"agent of the cut, even to an unchanged one. The table omits the labels by which runners track a step;\n" +
			"-o json has all labels.\n\n" +
			"Examples:\n   hawser state versions researcher-7\n   hawser state versions researcher-7 --limit 5 -o json\n   hawser state versions researcher-7 --label step=2",
		Flags: []cli.Flag{
			cmdutil.LimitFlag(),
			&cli.StringSliceFlag{Name: cmdutil.FlagLabel, KeepSpace: true, Usage: "list only versions with the label `KEY=VALUE`; can be repeated"},
			cmdutil.EncodedLabelFlag(),
		},
		Action: cmdutil.ListAction(env, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Version, error] {
			labels, err := cmdutil.LabelsFromFlag(c)
			if err != nil {
				return func(yield func(hawser.Version, error) bool) { yield(hawser.Version{}, err) }
			}
			options := []client.ListOption{cmdutil.LimitPlusOne(limit)}
			for key, value := range labels {
				options = append(options, client.HasLabel(key, value))
			}
			return conn.Agent(c.Args().First()).Versions(ctx, options...)
		}, cmdutil.NewVersionView, VersionColumns),
	}
}

// VersionColumns are the columns of "hawser state versions".
var VersionColumns = cmdutil.Columns[hawser.Version]{
	Header: []string{"VERSION", "CREATED", "SIZE", "STORED", "STATE", "SHA256", "INSTANCE", "LABELS", "TXN", "TAGS", "NOTE"},
	Row: func(v hawser.Version) []string {
		return []string{
			cmdutil.FormatUint(v.Number), cmdutil.FormatTime(v.CreatedAt), strconv.FormatInt(v.Size, 10), strconv.FormatInt(v.StoredSize, 10),
			cmdutil.FormatVersionState(v), v.SHA256.String()[:12], v.Instance, cmdutil.FormatLabels(withoutBookkeeping(v.Labels)), v.Txn,
			cmdutil.FormatTags(v.Tags), versionNote(v),
		}
	},
}

// withoutBookkeeping returns labels without those by which a runner tracks a step.
func withoutBookkeeping(labels map[string]string) map[string]string {
	shown := maps.Clone(labels)
	if labels[wire.LabelUnfinished] != "" {
		delete(shown, hawser.LabelWake) // it only keeps the agent due
	}
	for _, key := range []string{hawser.LabelRetries, hawser.LabelStreamed, wire.LabelUnfinished, wire.LabelUnfinishedMessage} {
		delete(shown, key)
	}
	return shown
}

// versionNote explains a version that is not the result of a step or of an ordinary save.
func versionNote(v hawser.Version) string {
	switch origin := v.Origin; {
	case v.Resumes != 0 && origin.Number == v.Parent:
		return "rollback to a cut; state unchanged"
	case v.Resumes != 0:
		return fmt.Sprintf("rollback to a cut; state of version %d", origin.Number)
	case !origin.IsZero() && origin.Agent == v.Agent:
		return fmt.Sprintf("rollback to version %d", origin.Number)
	case !origin.IsZero():
		return fmt.Sprintf("fork of %s@%d", origin.Agent, origin.Number)
	case v.Txn != "": // a commit copies the labels of the previous version
		return ""
	case v.Labels[wire.LabelUnfinished] != "":
		return "saved during a step"
	case v.Labels[hawser.LabelRetries] != "":
		return "the step left its message unread"
	}
	return ""
}

// ShowCommand returns the "hawser state show" command.
func ShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe one version of an agent's state", ArgsUsage: "AGENT[@VERSION]",
		Description: "Examples:\n   hawser state show researcher-7\n   hawser state show researcher-7@1 -o json",
		Flags:       VersionFlags("describe"),
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			v, err := atVersion(ctx, c, conn, func(name string, version uint64) (hawser.Version, error) {
				return conn.Agent(name).ShowVersion(ctx, version)
			})
			if err != nil {
				return err
			}
			return cmdutil.PrintVersion(env, cmdutil.WantsJSON(c), v)
		}),
	}
}

// PinCommand returns the "hawser state pin" command.
func PinCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "pin", Usage: "protect a version from retention", ArgsUsage: "AGENT VERSION",
		Description: `A pinned version is kept regardless of the retention policy, until the pin is removed or
the agent is deleted.

Examples:
   hawser state pin researcher-7 1
   hawser state pin researcher-7 1 --remove`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "remove", Usage: "remove the pin"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			number, err := versionArgument(c, 1)
			if err != nil {
				return err
			}
			agent := conn.Agent(c.Args().First())
			pin, done := agent.Pin, "pinned"
			if c.Bool("remove") {
				pin, done = agent.Unpin, "no longer pinned"
			}
			v, err := pin(ctx, number)
			if err != nil {
				return err
			}
			return env.Result(c, cmdutil.NewVersionView(v), "version %d of %s is %s\n", v.Number, cmdutil.Escape(v.Agent.String()), done)
		}),
	}
}

// RemoveCommand returns the "hawser state remove" command.
func RemoveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove versions permanently", ArgsUsage: "AGENT VERSION [VERSION...]",
		Description: `Removes up to 512 versions atomically. The head, pinned versions and versions in cuts
cannot be removed. Versions that are already removed are ignored.

Examples:
   hawser state remove researcher-7 3
   hawser state remove researcher-7 3 4 9`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			numbers := make([]uint64, 0, c.NArg()-1)
			for i := 1; i < c.NArg(); i++ {
				number, err := versionArgument(c, i)
				if err != nil {
					return err
				}
				numbers = append(numbers, number)
			}
			agent := conn.Agent(c.Args().First())
			if err := agent.RemoveVersions(ctx, numbers...); err != nil {
				return err
			}
			return env.Result(c, struct {
				Agent    string   `json:"agent"`
				Versions []uint64 `json:"versions"`
			}{agent.ID().Name, numbers}, "removed from %s: %s\n", cmdutil.Escape(agent.ID().String()), strings.Join(c.Args().Tail(), ", "))
		}),
	}
}
