// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// sendLines sends each line of the standard input to a customer's agent. The line "/stop" stops the
// latest request.
func sendLines(ctx context.Context, c *client.Client, name string) error {
	latest := ""
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var message any
		switch line := strings.TrimSpace(lines.Text()); {
		case line == "":
			continue
		case line == "/stop" && latest == "":
			fmt.Println("This process has sent no request to stop.")
			continue
		case line == "/stop":
			message = stopMessage{Stop: latest}
		default:
			latest = rand.Text()
			message = request{ID: latest, Text: lines.Text()}
		}
		if _, err := client.SendJSON(ctx, c, name, message, client.CreateRecipient("customer="+path.Base(name))); err != nil {
			return err
		}
	}
	return lines.Err()
}

// printAnswers prints an agent's output stream from its start, until ctx ends.
func printAnswers(ctx context.Context, a *client.Agent) error {
	for event, err := range a.FollowStream(ctx) {
		if err != nil {
			return err
		}
		switch event.Type {
		case hawser.StreamChunk:
			text, err := client.DecodeJSON[string](event.Value)
			if err != nil {
				return err
			}
			fmt.Print(text)
		case hawser.StreamReset: // a web page would remove the text of event.Step
			fmt.Println("[interrupted and withdrawn]")
		case hawser.StreamCommit:
			fmt.Println()
		case hawser.StreamExpired, hawser.StreamEnd:
		}
	}
	return nil
}

// printConsole prints where the manager answers. The address of a folder's console includes its token.
func printConsole(ctx context.Context, url string) error {
	fmt.Println(`To approve a refund, answer yes under "Waiting for you" in Hawser's console.`)
	if !strings.HasPrefix(url, "file:") {
		return nil
	}
	console := exec.CommandContext(ctx, cmp.Or(os.Getenv("HAWSER_BINARY"), "hawser"), "console", "--print", "--endpoints", url)
	address, err := console.Output()
	if err != nil {
		return fmt.Errorf("%s: %w", console, err)
	}
	fmt.Printf("%s", address)
	return nil
}
