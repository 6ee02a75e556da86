// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package messagecmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	manual "github.com/hawserdb/hawser/internal/app/answer"
)

const flagCreate = "create"

// Command returns the "hawser message" command.
func Command(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("message", "send, list and wait for messages, and ask agents questions",
		sendCommand(env), askCommand(env), answerCommand(env), waitCommand(env), listCommand(env), dropCommand(env), endSessionsCommand(env))
}

func sendCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "send", Usage: "send a message to an agent", ArgsUsage: "AGENT",
		Description: `The message (at most 64 KiB) is read from stdin or a file. It stays in the
agent's inbox until a save of the agent consumes it. Without --create, the agent must
have a version or be claimed. If the outcome is unknown (exit code 6), the command prints a
request ID. Repeat the command with --request-id: the message is delivered only once.

Examples:
   echo 'continue' | hawser message send researcher-7
   hawser message send researcher-7 -f task.json --label kind=task`,
		Flags: append(messageFlags(),
			&cli.BoolFlag{Name: flagCreate, Usage: "create the agent, with an empty state, if it does not exist"},
			cmdutil.TagFlag("with --create: give the new agent `TAG`; an existing agent keeps its tags"),
			&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the send that printed this request `ID`, with the same message"}),
		Action: func(c *cli.Context) error { return runMessageSend(env, c) },
	}
}

func messageFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "read the message from `FILE`; - is stdin"},
		&cli.StringSliceFlag{Name: cmdutil.FlagLabel, KeepSpace: true, Usage: "add the label `KEY=VALUE`; can be repeated"},
		cmdutil.EncodedLabelFlag(),
	}
}

// readMessage returns the payload and the options from the flags of messageFlags.
func readMessage(env *cmdutil.Env, c *cli.Context) (payload []byte, options []client.MessageOption, err error) {
	labels, err := cmdutil.LabelsFromFlag(c)
	if err != nil {
		return nil, nil, err
	}
	options = append(options, client.Labels(labels))
	in, err := env.OpenInput(c.String(cmdutil.FlagFile), "message", hawser.MaxMessage)
	if err != nil {
		return nil, nil, err
	}
	in.AllowEmpty = len(labels) > 0 // a message with labels may have an empty payload
	payload, err = in.Read()
	return payload, options, err
}

func askCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "ask", Usage: "ask an agent a question, and wait for its answer", ArgsUsage: "AGENT",
		Description: `The question (at most 64 KiB) is read from stdin or a file, and the answer is written
to stdout. The agent receives the question as a message, and must answer with Turn.Answer
or client.Answer. If --wait expires first, the exit code is 5, and the question is
withdrawn: a program still receives it, but a person can no longer answer it.

Examples:
   echo 'What is a hawser?' | hawser message ask researcher-7
   hawser message ask researcher-7 -f question.json --wait 10m`,
		Flags: append(messageFlags(),
			&cli.DurationFlag{Name: cmdutil.FlagWait, Value: time.Minute, Usage: "wait up to this `DURATION` for the answer"}),
		Action: func(c *cli.Context) error { return runMessageAsk(env, c) },
	}
}

func runMessageAsk(env *cmdutil.Env, c *cli.Context) error {
	if c.Duration(cmdutil.FlagWait) <= 0 {
		return cmdutil.UsageErrorf("--%s %s: must be positive", cmdutil.FlagWait, c.Duration(cmdutil.FlagWait))
	}
	question, options, err := readMessage(env, c)
	if err != nil {
		return err
	}
	return cmdutil.WithCalls(c, "", func(conn *client.Client, _ cmdutil.Caller) error {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagWait))
		defer cancel()
		answer, err := conn.Ask(ctx, c.Args().First(), question, options...)
		if err != nil {
			return cmdutil.Explain(err, cmdutil.Endpoints(c))
		}
		return env.Result(c, cmdutil.NewMessageView(answer), "%s", answer.Payload)
	})
}

func runMessageSend(env *cmdutil.Env, c *cli.Context) error {
	if c.IsSet(cmdutil.FlagTag) && !c.Bool(flagCreate) {
		return cmdutil.UsageErrorf("--%s needs --%s", cmdutil.FlagTag, flagCreate)
	}
	var repeated []client.MessageOption
	if c.IsSet(cmdutil.FlagRequestID) {
		id, err := hawser.ParseMessageID(c.String(cmdutil.FlagRequestID))
		if err != nil {
			return err
		}
		repeated = append(repeated, client.WithMessageID(id))
	}
	payload, options, err := readMessage(env, c)
	if err != nil {
		return err
	}
	options = append(options, repeated...)
	if c.Bool(flagCreate) {
		options = append(options, client.CreateRecipient(c.StringSlice(cmdutil.FlagTag)...))
	}
	return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
		sender := conn.Sender()
		m, err := sender.Send(ctx, c.Args().First(), payload, options...)
		if !errors.Is(err, hawser.ErrOutcomeUnknown) {
			_ = sender.Close(ctx) // if Close fails, the session expires by itself
		}
		if err != nil {
			return err
		}
		m.Payload = payload
		return env.Result(c, cmdutil.NewMessageView(m), "sent message %d to %s: %d bytes\n", m.Number, cmdutil.Escape(m.Agent.String()), len(payload))
	})
}

func answerCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "answer", Usage: "answer a question on behalf of an agent that has no owner", ArgsUsage: "AGENT MESSAGE",
		Description: `The answer (at most 64 KiB) is read from stdin or a file. MESSAGE is the number
of a question in the agent's inbox ("hawser agent waiting" lists them). The command
fails while the agent has an owner, because the owner must answer. It also fails if the
question was withdrawn, and says why. If the question is JSON and the answer is other
text, the answer is sent as a JSON string.

Examples:
   echo 'A Hawser at Sea' | hawser message answer editor 12`,
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "read the answer from `FILE`; - is stdin"}},
		Action: func(c *cli.Context) error {
			number, err := messageNumber(c.Args().Get(1))
			if err != nil {
				return err
			}
			payload, err := env.ReadInput(c.String(cmdutil.FlagFile), "answer", hawser.MaxMessage)
			if err != nil {
				return err
			}
			return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
				if err := manual.Send(ctx, conn, c.Args().First(), number, payload); err != nil {
					return err
				}
				return env.Result(c, struct {
					Agent    string `json:"agent"`
					Message  uint64 `json:"message"`
					Answered bool   `json:"answered"`
				}{c.Args().First(), number, true}, "answered message %d to %s\n", number, cmdutil.Escape(c.Args().First()))
			})
		},
	}
}

func messageNumber(text string) (uint64, error) {
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 {
		return 0, cmdutil.UsageErrorf("MESSAGE %q: not a valid message number", text)
	}
	return number, nil
}

const flagAfter = "after"

func waitCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "wait", Usage: "wait for an agent's next message", ArgsUsage: "AGENT",
		Description: `Writes the agent's oldest pending message to stdout, and waits if the inbox is empty.
The message stays in the inbox until a save consumes it. -o json shows the message number
that the save needs. If no message arrives within --wait, the exit code is 5.

Examples:
   hawser message wait researcher-7
   hawser message wait researcher-7 --after 12 --wait 10m -o json
   hawser state save researcher-7 -f state.json --consume 13`,
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: flagAfter, Usage: "skip the messages up to number `N`"},
			&cli.DurationFlag{Name: cmdutil.FlagWait, Value: time.Minute, Usage: "wait up to this `DURATION`"},
		},
		Action: func(c *cli.Context) error { return runMessageWait(env, c) },
	}
}

func runMessageWait(env *cmdutil.Env, c *cli.Context) error {
	if c.Duration(cmdutil.FlagWait) <= 0 {
		return cmdutil.UsageErrorf("--%s %s: must be positive", cmdutil.FlagWait, c.Duration(cmdutil.FlagWait))
	}
	return cmdutil.WithCalls(c, "", func(conn *client.Client, _ cmdutil.Caller) error {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagWait))
		defer cancel()
		agent := conn.Agent(c.Args().First())
		for m, err := range agent.Inbox(ctx, client.AfterMessage(c.Uint64(flagAfter))) {
			if err != nil {
				return cmdutil.Explain(err, cmdutil.Endpoints(c))
			}
			return env.Result(c, cmdutil.NewMessageView(m), "%s", m.Payload)
		}
		return &hawser.Error{Code: hawser.CodeDeadline, Op: "message", Key: agent.ID().String(), Msg: fmt.Sprintf("no message arrived within %s", c.Duration(cmdutil.FlagWait)), Err: ctx.Err()}
	})
}

func listCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list an agent's pending messages, oldest first", ArgsUsage: "AGENT",
		Description: "Messages that a save has consumed are not listed. The table ends a shortened message with \"...\",\n" +
			"and -o json shows each message whole. \"(withdrawn)\" marks a question whose answer nobody awaits.\n\n" +
			"Examples:\n   hawser message list researcher-7\n   hawser message list researcher-7 -o json",
		Flags: []cli.Flag{cmdutil.LimitFlag()},
		Action: cmdutil.ListAction(env, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Message, error] {
			return conn.Agent(c.Args().First()).Messages(ctx, cmdutil.LimitPlusOne(limit))
		}, cmdutil.NewMessageView, MessageColumns),
	}
}

// MessageColumns are the columns of "hawser message list".
var MessageColumns = cmdutil.Columns[hawser.Message]{
	Header: []string{"MESSAGE", "FROM", "SENT", "SIZE", "BEGINS WITH"},
	Row: func(m hawser.Message) []string {
		text := preview(m.Payload)
		if m.Withdrawn() != "" {
			text = "(withdrawn) " + text
		}
		return []string{cmdutil.FormatUint(m.Number), m.Sender(), cmdutil.FormatTime(m.SentAt), fmt.Sprint(len(m.Payload)), text}
	},
}

// maxPreview is the number of characters of a message that a table shows.
const maxPreview = 40

// preview returns the start of the first line of payload, or "" if payload is not UTF-8. It ends with
// "..." if the payload has more text.
func preview(payload []byte) string {
	if !utf8.Valid(payload) {
		return ""
	}
	line, _, _ := strings.Cut(fmt.Sprintf("%.*s", maxPreview, payload), "\n")
	if strings.TrimSpace(string(payload[len(line):])) != "" {
		return line + "..."
	}
	return line
}

const flagAnonymous = "anonymous"

func endSessionsCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "end-sessions", Usage: "end an identity's sessions for sending messages", ArgsUsage: "[IDENTITY]",
		Description: `An identity may have 10,000 sessions in a namespace. Administrators use this command
to free sessions that a program has left open. Senders that are still running open new
sessions. Sent messages are kept, but a send with an unknown outcome can no longer be
retried.

Examples:
   hawser message end-sessions ci-runner
   hawser message end-sessions --anonymous`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: flagAnonymous, Usage: "end the sessions that were opened without an identity"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) (err error) {
			if c.Bool(flagAnonymous) == c.Args().Present() {
				return cmdutil.UsageErrorf("specify either an identity or --%s", flagAnonymous)
			}
			var ended uint64
			if c.Bool(flagAnonymous) {
				ended, err = conn.EndAnonymousSessions(ctx)
			} else {
				ended, err = conn.EndSessions(ctx, c.Args().First())
			}
			if err != nil {
				return err
			}
			return env.Result(c, map[string]uint64{"ended": ended}, "ended %s\n", cmdutil.Plural(ended, "session"))
		}),
	}
}
