// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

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
	"github.com/hawserdb/hawser/client/agent"
)

func (p *program) message() *cli.Command {
	return group("message", "send messages to agents, ask them, wait for messages and list them",
		p.messageSend(), p.messageAsk(), p.messageAnswer(), p.messageWait(), p.messageList(), p.messageDrop(), p.messageEndSessions())
}

func (p *program) messageSend() *cli.Command {
	return &cli.Command{
		Name: "send", Usage: "send a message to an agent", ArgsUsage: "AGENT",
		Description: `The message is read from stdin or a file, at most 64 KiB. It waits in the
agent's inbox until a save of the agent consumes it. The agent must have a version or be
claimed. If the outcome is unknown (exit code 6), the command prints a request id. Repeat
the command with --request-id: the message is delivered only once.

Examples:
   echo 'go on' | hawser message send researcher-7
   hawser message send researcher-7 -f task.json --label kind=task`,
		Flags: append(messageFlags(),
			&cli.StringFlag{Name: flagRequestID, Usage: "repeat the message that printed this `ID`, unchanged"}),
		Action: p.runMessageSend,
	}
}

func messageFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "read the message from `FILE`; - is stdin"},
		&cli.StringSliceFlag{Name: flagLabel, KeepSpace: true, Usage: "give it the label `KEY=VALUE`; may be given repeatedly"},
	}
}

// readMessage returns the payload and the options from the flags of messageFlags.
func (p *program) readMessage(c *cli.Context) (payload []byte, options []client.MessageOption, err error) {
	labels, err := labelsOf(c)
	if err != nil {
		return nil, nil, err
	}
	options = append(options, client.Labels(labels))
	in, err := p.openInput(c.String(flagFile), "message", hawser.MaxMessage)
	if err != nil {
		return nil, nil, err
	}
	in.mayBeEmpty = len(c.StringSlice(flagLabel)) > 0 // labels may be the whole message
	payload, err = in.read()
	return payload, options, err
}

const flagWait = "wait"

func (p *program) messageAsk() *cli.Command {
	return &cli.Command{
		Name: "ask", Usage: "ask an agent a question, and wait for its answer", ArgsUsage: "AGENT",
		Description: `The question is read from stdin or a file, at most 64 KiB, and the answer is written
to stdout. The agent must answer (Turn.Answer or client.Answer): it finds the
question among its messages. Without an answer in time the exit code is 5; the
agent still gets the question.

Examples:
   echo 'What is a hawser?' | hawser message ask researcher-7
   hawser message ask researcher-7 -f question.json --wait 10m`,
		Flags: append(messageFlags(),
			&cli.DurationFlag{Name: flagWait, Value: time.Minute, Usage: "wait for the answer for this `DURATION`"}),
		Action: p.runMessageAsk,
	}
}

func (p *program) runMessageAsk(c *cli.Context) error {
	if c.Duration(flagWait) <= 0 {
		return usageErrorf("--%s %s: must be positive", flagWait, c.Duration(flagWait))
	}
	question, options, err := p.readMessage(c)
	if err != nil {
		return err
	}
	return withCalls(c, "", func(conn *client.Client, _ caller) error {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagWait))
		defer cancel()
		answer, err := conn.Ask(ctx, c.Args().First(), question, options...)
		if err != nil {
			return explain(err, endpoints(c))
		}
		return p.result(c, viewMessage(answer), "%s", answer.Payload)
	})
}

func (p *program) runMessageSend(c *cli.Context) error {
	var repeated []client.MessageOption
	if c.IsSet(flagRequestID) {
		id, err := hawser.ParseMessageID(c.String(flagRequestID))
		if err != nil {
			return err
		}
		repeated = append(repeated, client.WithMessageID(id))
	}
	payload, options, err := p.readMessage(c)
	if err != nil {
		return err
	}
	options = append(options, repeated...)
	return withClient(c, func(ctx context.Context, conn *client.Client) error {
		sender := conn.Sender()
		m, err := sender.Send(ctx, c.Args().First(), payload, options...)
		if !errors.Is(err, hawser.ErrOutcomeUnknown) {
			_ = sender.Close(ctx) // on failure, the session expires
		}
		if err != nil {
			return err
		}
		m.Payload = payload
		return p.result(c, viewMessage(m), "sent message %d to %s: %d bytes\n", m.Number, escape(m.Agent.String()), len(payload))
	})
}

func (p *program) messageAnswer() *cli.Command {
	return &cli.Command{
		Name: "answer", Usage: "answer a question to an agent that nobody runs", ArgsUsage: "AGENT MESSAGE",
		Description: `The answer is read from stdin or a file, at most 64 KiB. MESSAGE is the number
of a question in the agent's inbox ("hawser agent waiting" lists them). The command is
refused while the agent has an owner, because the owner must answer.

Examples:
   echo 'A Hawser at Sea' | hawser message answer editor 12`,
		Flags: []cli.Flag{&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "read the answer from `FILE`; - is stdin"}},
		Action: func(c *cli.Context) error {
			number, err := messageNumber(c.Args().Get(1))
			if err != nil {
				return err
			}
			payload, err := p.readInput(c.String(flagFile), "answer", hawser.MaxMessage)
			if err != nil {
				return err
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				if err := agent.Answer(ctx, conn, c.Args().First(), number, payload); err != nil {
					return err
				}
				return p.result(c, struct {
					Agent    string `json:"agent"`
					Message  uint64 `json:"message"`
					Answered bool   `json:"answered"`
				}{c.Args().First(), number, true}, "answered message %d to %s\n", number, escape(c.Args().First()))
			})
		},
	}
}

func messageNumber(text string) (uint64, error) {
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 {
		return 0, usageErrorf("MESSAGE %q: is not the number of a message", text)
	}
	return number, nil
}

const flagAfter = "after"

func (p *program) messageWait() *cli.Command {
	return &cli.Command{
		Name: "wait", Usage: "wait for an agent's next message", ArgsUsage: "AGENT",
		Description: `Writes the oldest message that waits for the agent to stdout, and waits for one
if there is none. The message stays in the inbox until a save consumes it. -o json shows
the message number that the save needs. Without a message in time the exit code is 5.

Examples:
   hawser message wait researcher-7
   hawser message wait researcher-7 --after 12 --wait 10m -o json
   hawser state save researcher-7 -f state.json --consume 13`,
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: flagAfter, Usage: "skip the messages up to number `N`"},
			&cli.DurationFlag{Name: flagWait, Value: time.Minute, Usage: "wait for this `DURATION`"},
		},
		Action: p.runMessageWait,
	}
}

func (p *program) runMessageWait(c *cli.Context) error {
	if c.Duration(flagWait) <= 0 {
		return usageErrorf("--%s %s: must be positive", flagWait, c.Duration(flagWait))
	}
	return withCalls(c, "", func(conn *client.Client, _ caller) error {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagWait))
		defer cancel()
		agent := conn.Agent(c.Args().First())
		for m, err := range agent.Inbox(ctx, client.AfterMessage(c.Uint64(flagAfter))) {
			if err != nil {
				return explain(err, endpoints(c))
			}
			return p.result(c, viewMessage(m), "%s", m.Payload)
		}
		return &hawser.Error{Code: hawser.CodeDeadline, Op: "message", Key: agent.ID().String(), Msg: fmt.Sprintf("none came in %s", c.Duration(flagWait)), Err: ctx.Err()}
	})
}

func (p *program) messageList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the messages that wait for an agent, oldest first", ArgsUsage: "AGENT",
		Description: "Messages that a save has consumed are not listed.\n\n" +
			"Examples:\n   hawser message list researcher-7\n   hawser message list researcher-7 -o json",
		Flags: []cli.Flag{limitFlag()},
		Action: listed(p, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Message, error] {
			return conn.Agent(c.Args().First()).Messages(ctx, beyond(limit))
		}, viewMessage, messageColumns),
	}
}

var messageColumns = columns[hawser.Message]{
	[]string{"MESSAGE", "FROM", "SENT", "SIZE", "BEGINS WITH"},
	func(m hawser.Message) []string {
		return []string{number(m.Number), m.Sender(), clock(m.SentAt), fmt.Sprint(len(m.Payload)), beginning(m.Payload)}
	},
}

// maxBeginning is the number of characters of a message that a table shows.
const maxBeginning = 40

// beginning returns the start of the first line of payload, or "" if payload is not UTF-8.
func beginning(payload []byte) string {
	line, _, _ := strings.Cut(string(payload[:min(len(payload), 4*maxBeginning)]), "\n")
	if !utf8.Valid(payload) {
		return ""
	}
	runes := []rune(strings.ToValidUTF8(line, "")) // the slice may have split a character
	if len(runes) > maxBeginning {
		return string(runes[:maxBeginning]) + "..."
	}
	return string(runes)
}
