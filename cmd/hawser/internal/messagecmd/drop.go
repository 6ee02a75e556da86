// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package messagecmd

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

func dropCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "drop", Usage: "move a message that the agent cannot process into a file", ArgsUsage: "AGENT MESSAGE",
		Description: `Writes the message with the number MESSAGE to a file, and then removes it from the
inbox. The command prints how to send the message again, with its labels. It does not
overwrite a file that has different content. The agent's state does not change, and the
audit log records the drop.

While the agent has an owner, the owner may be handling the message, so the command
needs --force.

Example:
   hawser message drop researcher-7 12 -f message-12.txt --reason "not a number"`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write the message to `FILE`", DefaultText: "message-MESSAGE.dropped"},
			&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` to record as the reason in the audit log"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "drop the message even if the agent has an owner"},
		},
		Action: func(c *cli.Context) error { return runMessageDrop(env, c) },
	}
}

func runMessageDrop(env *cmdutil.Env, c *cli.Context) error {
	number, err := messageNumber(c.Args().Get(1))
	if err != nil {
		return err
	}
	path := fmt.Sprintf("message-%d.dropped", number)
	if c.IsSet(cmdutil.FlagFile) {
		if path = c.String(cmdutil.FlagFile); path == "" || path == "-" {
			return cmdutil.UsageErrorf("--%s %q: specify a file, so that the message is preserved", cmdutil.FlagFile, path)
		}
	}
	return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
		agent := conn.Agent(c.Args().First())
		m, err := findMessage(ctx, agent, number)
		if err != nil {
			return err
		}
		if err := saveMessage(path, m); err != nil {
			return fmt.Errorf("nothing was dropped: %w", err)
		}
		// Print the message's labels before the drop, so that the user has them even if the
		// response is lost or this process is killed.
		cmdutil.Notef(env.Stderr, "hawser: the message is in %s; after the drop, this command sends it again:\n   %s\n", cmdutil.Escape(path), resendCommand(c, m, path))
		if err := agent.DropMessage(ctx, number, client.Drop{Reason: c.String(cmdutil.FlagReason), Force: c.Bool(cmdutil.FlagForce)}); err != nil {
			return err
		}
		return env.Result(c, cmdutil.NewMessageView(m), "dropped message %d of %s: %d bytes\n", number, cmdutil.Escape(m.Agent.String()), len(m.Payload))
	})
}

// findMessage returns the message with the given number from an agent's inbox.
func findMessage(ctx context.Context, agent *client.Agent, number uint64) (hawser.Message, error) {
	for m, err := range agent.Messages(ctx) {
		if err != nil || m.Number == number {
			return m, err
		}
		if m.Number > number {
			break
		}
	}
	return hawser.Message{}, hawser.Errorf(hawser.CodeNotFound, "drop message", agent.ID().String(),
		"message %d is not in the inbox: it was consumed, dropped or never sent", number)
}

// saveMessage writes the payload to a file. It fails if the file has other content, such as another
// message.
func saveMessage(path string, m hawser.Message) error {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		var kept []byte
		if info.Size() == int64(len(m.Payload)) {
			kept, _ = os.ReadFile(path) // an unreadable file counts as different, so it is not overwritten
		}
		if len(kept) == 0 || !bytes.Equal(kept, m.Payload) {
			return fmt.Errorf("%s exists with different content; choose another file with --%s", path, cmdutil.FlagFile)
		}
	}
	return cmdutil.WriteFile(path, m.Payload)
}

func resendCommand(c *cli.Context, m hawser.Message, path string) hawser.Suggestion {
	flags := []string{"--" + cmdutil.FlagFile, path}
	for _, key := range slices.Sorted(maps.Keys(m.Labels)) {
		flags = append(flags, cmdutil.LabelArguments(key, m.Labels[key])...)
	}
	return cmdutil.Suggest(c, "hawser message send", m.Agent.Name, flags...)
}
