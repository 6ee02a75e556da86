// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package webhook

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/signal"
	"github.com/hawserdb/hawser/fsm/table"
)

// mostLines is how many signals the text of a message shows.
const mostLines = 10

// message is the body of a request. Keys are stable: add, never rename.
type message struct {
	// Text is what a chat shows.
	Text    string `json:"text"`
	Signals []item `json:"signals"`
}

type item struct {
	// ID is the same when a signal arrives twice.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Namespace and Agent are empty for a token.
	Namespace string    `json:"namespace"`
	Agent     string    `json:"agent"`
	Text      string    `json:"text"`
	Since     time.Time `json:"since"`
}

// markup escapes the characters with which a text can mention people or hide a link in Slack.
var markup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func messageOf(generation uint64, signals []signal.Signal) message {
	var m message
	var lines []string
	for _, s := range signals {
		one := item{ID: fmt.Sprintf("%d-%d", generation, s.Serial), Name: s.Kind.String(), Text: s.Text, Since: table.Unix(s.Since).UTC()}
		if s.Agent != signal.Cluster {
			one.Namespace, one.Agent = s.Agent.Namespace, s.Agent.Name
		}
		if m.Signals = append(m.Signals, one); len(lines) < mostLines {
			lines = append(lines, one.line())
		}
	}
	if rest := len(signals) - len(lines); rest > 0 {
		lines = append(lines, fmt.Sprintf("and %d more; run \"hawser doctor\"", rest))
	}
	m.Text = strings.Join(lines, "\n")
	return m
}

// line returns the signal for a chat. A model may have written its text.
func (i item) line() string {
	head := "Hawser " + i.Name
	switch i.Namespace {
	case "":
	case hawser.DefaultNamespace:
		head += " (" + i.Agent + ")"
	default:
		head += " (" + i.Agent + " in " + i.Namespace + ")"
	}
	return markup.Replace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, head+": "+i.Text))
}
