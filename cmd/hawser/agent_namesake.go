// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

// namesakeTime limits the lookup in warnLegacyAgentName, which delays the start of the command.
const namesakeTime = 5 * time.Second

// tellOfNamesake warns if an agent exists whose name is the whole value of HAWSER_AGENT, including
// the namespace. Libraries of 0.1.0 save to that agent, and later libraries save to the claimed
// agent. The state is not moved, because the library version of the command is unknown.
func (p *program) tellOfNamesake(ctx context.Context, c *cli.Context, conn *client.Client, claim *client.Claim) {
	own := claim.Agent().ID()
	ctx, cancel := context.WithTimeout(ctx, namesakeTime)
	defer cancel()
	v, err := conn.Agent(own.String()).ShowVersion(ctx, 0)
	if err != nil || v.Number == 0 || v.Agent == own {
		return // the agent does not exist, is deleted, or is unreadable for the command too
	}
	flags := []string{"--overwrite", "--force"}
	if v.ContentType != "" {
		flags = append(flags, "--content-type", v.ContentType)
	}
	if v.Schema != "" {
		flags = append(flags, "--schema", v.Schema)
	}
	if client.Finished(v) {
		flags = append(flags, "--label", "hawser.finished=true")
	}
	for _, line := range []string{
		"hawser: warning: an agent named " + quoted([]string{v.Agent.Name}) + " has a state. Older libraries save there if a program passes them $" + envAgent + ".",
		"Newer libraries use the agent " + quoted([]string{own.Name}) + ", and do not see that state. When you upgrade the library, stop the program and copy the state:",
		"  " + string(suggest(c, "hawser state restore", v.Agent.Name)) + " | " + string(suggest(c, "hawser state save", own.Name, flags...)),
		"This warning ends when you delete the old agent, with its history, messages and effects:",
		"  " + string(suggest(c, "hawser agent delete", v.Agent.Name)),
	} {
		say(p.stderr, "%s\n", line)
	}
}
