// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// maxLines is the max number of signals in the text of a message.
	maxLines = 10
	// maxLinesLength is the max total number of characters in the lines of a message that describe
	// signals. Discord rejects more than 2,000, and other chats split a long message, possibly
	// within a code span.
	maxLinesLength = 1900
	// maxCodeLength is the max number of characters of a name or text in a code span. It ensures
	// that one signal's description always fits in a message.
	maxCodeLength = 600
)

// message is the JSON body of a webhook request. Its keys are a stable API: they may be added but
// never renamed.
type message struct {
	// Text is the summary that a chat displays.
	Text    string `json:"text"`
	Signals []item `json:"signals"`
	// Cluster is the ID of the sender. A restored copy posts the same signals with another ID.
	Cluster string `json:"cluster"`
}

type item struct {
	// ID identifies the signal, so that a receiver can detect duplicate deliveries.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Namespace and Agent identify the affected agent. They are empty in a signal about an expiring
	// token.
	Namespace string    `json:"namespace"`
	Agent     string    `json:"agent"`
	Text      string    `json:"text"`
	Since     time.Time `json:"since"`
}

func messageOf(generation uint64, signals []alert.Signal) message {
	var m message
	var lines []string
	length := 0
	for _, s := range signals {
		one := item{ID: fmt.Sprintf("%d-%d", generation, s.Serial), Name: s.Kind.String(), Text: s.Text, Since: table.Unix(s.Since).UTC()}
		if s.Agent != alert.Cluster {
			one.Namespace, one.Agent = s.Agent.Namespace, s.Agent.Name
		}
		m.Signals = append(m.Signals, one)
		line := one.line()
		if length += utf8.RuneCountInString(line) + 1; len(lines) < maxLines && length <= maxLinesLength {
			lines = append(lines, line)
		}
	}
	if rest := len(signals) - len(lines); rest > 0 {
		lines = append(lines, fmt.Sprintf("and %d more; run \"hawser doctor\"", rest))
	}
	m.Text = strings.Join(lines, "\n")
	return m
}

// line formats the signal for a chat. Its text and the agent's name are untrusted, because a model
// may have written them.
func (i item) line() string {
	head := "Hawser " + i.Name
	switch i.Namespace {
	case "":
	case hawser.DefaultNamespace:
		head += " (" + code(i.Agent) + ")"
	default:
		head += " (" + code(i.Agent) + " in " + code(i.Namespace) + ")"
	}
	return head + ": " + code(i.Text)
}

// markup replaces the text that is active even within a code span. A backtick would end the span, and
// Slack interprets & < > everywhere. A zero-width space disables Discord's mentions.
var markup = strings.NewReplacer(
	"`", "'", "&", "&amp;", "<@", "&lt;\u200b@", "<", "&lt;", ">", "&gt;", "@everyone", "@\u200beveryone", "@here", "@\u200bhere",
)

// code formats untrusted text as a one-line code span, in which chat services do not interpret
// mentions or Markdown. Escaping with backslashes would not work: Slack displays the backslashes,
// and Mattermost removes them before it looks for mentions.
func code(text string) string {
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			return ' '
		}
		return r
	}, text))
	if text == "" {
		return ""
	}
	if text = markup.Replace(text); utf8.RuneCountInString(text) > maxCodeLength {
		text = string([]rune(text)[:maxCodeLength]) + "..."
	}
	if strings.HasSuffix(text, `\`) {
		text += " " // some parsers read a backslash before the backtick as an escape
	}
	return "`" + text + "`"
}
