// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// fate is the state of a generated agent before the erasure.
type fate int

const (
	fateLive    fate = iota
	fateDeleted      // in the trash and in backups
	fateExpired      // only in backups
	fateAbsent       // nowhere, as a root after an earlier purge
)

// storedAgent is an agent as an adapter stores it. MARKER in its state stands for the person's marker.
type storedAgent struct {
	name, contentType, state string
	options                  []client.SaveOption
	// sharedAs is the text by which an erasure must name the agent, if several conversations share it.
	sharedAs string
	// isForeign is set for an agent of another program, which an erasure must keep.
	isForeign bool
	fate      fate
	// isLate is set if the agent is created after the full backup, so that only an increment has it.
	isLate bool
}

// conversation lists a root, and then the other agents.
type conversation struct {
	adapter
	marker   string
	isCustom bool
	agents   []storedAgent
}

// adapter describes how a program stores the conversation with an id below a prefix.
type adapter struct {
	prefix string
	agents func(prefix, id string) []storedAgent
	// isThread is set if an erasure of the agent after the root must name the root.
	isThread bool
	// hasNamedParts is set if the nodes find all parts by their names below the default prefix.
	hasNamedParts bool
}

func agentOf(contentType string) func(name, state string, options ...client.SaveOption) storedAgent {
	return func(name, state string, options ...client.SaveOption) storedAgent {
		return storedAgent{name: name, contentType: contentType, state: state, options: options}
	}
}

func (a storedAgent) shared(as string) storedAgent {
	a.sharedAs = as
	return a
}

// adapters returns the layouts of the adapters that store a conversation in several agents, and of one
// that does not.
func adapters() []adapter {
	const text = `{"text":"MARKER"}`
	graph, lines, record := agentOf(layout.CheckpointType), agentOf(layout.LinesType), agentOf(layout.JSONType)
	return []adapter{
		{prefix: "langgraph", isThread: true, hasNamedParts: true, agents: func(p, id string) []storedAgent {
			notes := storedAgent{name: p + "/" + id + "/notes", contentType: "text/plain", state: "MARKER-foreign", isForeign: true}
			return []storedAgent{graph(p+"/"+id, text), graph(p+"/"+id+"/tools:1", text), graph(p+"/"+id+"/tools:2", text), notes}
		}},
		{prefix: layout.ServerPrefix, isThread: true, agents: func(_, id string) []storedAgent {
			id = "00000000-0000-4000-8000-" + strings.Repeat("0", 12-len(id)) + id
			return []storedAgent{
				record("server/threads/"+id, text), record("server/runs/"+id+"/1", text), record("server/work/"+id, text),
				record("server/large/"+id+"/1", text), graph("langgraph/"+id, text), graph("langgraph/"+id+"/tools:1", text),
				record("server/crons/"+id, text, client.Tags("thread:"+id)),
			}
		}},
		{prefix: "claude", isThread: true, hasNamedParts: true, agents: func(p, id string) []storedAgent {
			session := p + "/project/" + id
			return []storedAgent{lines(session, text), lines(session+"/subagents/a", text), lines(session+"/subagents/deep/b", text)}
		}},
		{prefix: "mastra", isThread: true, hasNamedParts: true, agents: func(p, id string) []storedAgent {
			return []storedAgent{
				lines(p+"/threads/"+id, text), lines(p+"/observations/thread:"+id, text), lines(p+"/resources/"+id, text).shared(p + "/resources"),
				lines(p+"/observations/resource:"+id, text).shared(p + "/observations/resource:*"),
			}
		}},
		{prefix: "mastra", agents: func(p, id string) []storedAgent { // the id fits only into the thread's name
			thread := p + "/threads/" + id
			return []storedAgent{
				lines(thread+strings.Repeat("x", hawser.MaxAgentName-len(thread)), text),
				lines(p+"/observations/%-"+id, text).shared(p + "/observations/%-*"),
				lines(p+"/observations/resource:"+id, text).shared(p + "/observations/resource:*"),
			}
		}},
		{prefix: "mastra", agents: func(p, id string) []storedAgent { // the id fits into no name
			return []storedAgent{lines(p+"/threads/%-"+id, text), lines(p+"/observations/%-0"+id, text).shared(p + "/observations/%-*")}
		}},
		{prefix: "a2a", agents: func(p, id string) []storedAgent {
			config := `{"taskId":"` + id + `","url":"https://example.com/MARKER"}`
			return []storedAgent{
				record(p+"/user"+id+"/"+id, text, client.Label(layout.A2ATaskLabel, "3")),
				lines(p+"-push/"+id+"/user"+id, config), lines("webhooks/"+id+"/admin", config),
			}
		}},
		{prefix: "adk", agents: func(p, id string) []storedAgent {
			user := p + "/app/user" + id
			return []storedAgent{lines(user+"/"+id, text), record(user, text).shared(user)}
		}},
		{prefix: "workflow", agents: func(p, id string) []storedAgent {
			run, isRun := p+"/runs/"+id, client.Label("workflow", "order")
			hook := `{"runId":"` + id + `","hookId":"MARKER"}`
			return []storedAgent{
				lines(run, text, isRun), lines(p+"/hooks/old"+id, hook), lines(p+"/hooks/new"+id, hook, client.Tags("kind=workflow-hook", "run="+id)),
				lines(p+"/queue/"+id, `{"payload":{"message":{"runId":"`+id+`","text":"MARKER"}}}`, client.Tags("run="+id)),
				lines(p+"/chunks/"+id+"/0", text, client.Label("hawser.parent", run)),
				lines(p+"/runs/child"+id, `{"eventData":{"attributes":{"$parentRunId":"`+id+`"},"input":"MARKER"}}`, isRun),
			}
		}},
		{prefix: "sessions", hasNamedParts: true, agents: func(p, id string) []storedAgent { return []storedAgent{lines(p+"/"+id, text)} }},
	}
}

// generateConversations returns conversations to erase, of every adapter and with every form of prefix. Each
// has a counterpart of another person, with the same prefix and an id that extends its own.
func generateConversations(r *rand.Rand) (erased, kept []conversation) {
	for i, a := range adapters() {
		for _, prefix := range []string{a.prefix, a.prefix, fmt.Sprint("tenant", i), fmt.Sprintf("org/team%d", i)} {
			id := fmt.Sprint(100 + len(erased))
			erased = append(erased, a.generate(r, prefix, id))
			kept = append(kept, a.generate(r, prefix, id+"0"))
		}
	}
	return erased, kept
}

func (a adapter) generate(r *rand.Rand, prefix, id string) conversation {
	c := conversation{adapter: a, marker: "marker-" + id, isCustom: prefix != a.prefix, agents: a.agents(prefix, id)}
	for i := range c.agents {
		c.agents[i].fate, c.agents[i].isLate = fate(r.IntN(int(fateAbsent))), r.IntN(2) == 0
	}
	if r.IntN(5) == 0 {
		c.agents[0].fate = fateAbsent
	}
	return c
}

// dossier is the data of one person that an erasure by tag does not select. Its fields are command lines and
// names, in which ID stands for the person.
type dossier struct {
	// recipients are the ways in which the person's agent claim/ID sends to expert/ID/0, expert/ID/1 and so on.
	recipients []recipientKind
	// ticket has the commands that create ticket/ID, make it lose the person's tag, and change it afterwards.
	ticket []string
	// lostTag names the agents that an erasure must report after those commands.
	lostTag []string
}

// recipientKind is the state of an agent that gets a message from the person's agent.
type recipientKind int

const (
	recipientUntagged recipientKind = iota // created by the message
	recipientTagged                        // created by the message, with the person's tag
	recipientClaimed                       // has an owner, but no version
	recipientStarted                       // has saved a state
)

// generateDossier returns a dossier whose ticket goes back in the given way, which may be any number.
func generateDossier(r *rand.Rand, way int) dossier {
	d := dossier{lostTag: []string{"ticket/ID"}}
	for _, kind := range r.Perm(int(recipientStarted) + 1) {
		d.recipients = append(d.recipients, recipientKind(kind))
	}
	ways := [][2]string{
		{"state pin ticket/ID 1", "state rollback ticket/ID 1"},
		{"cut create cut-ID ticket/ID", "cut rollback cut-ID --reason test"},
		{"snapshot save ARCHIVE", "snapshot restore ARCHIVE --agent ticket/ID --yes"},
	}
	prepare, goBack := ways[way%len(ways)][0], ways[way%len(ways)][1]
	d.ticket = []string{"state save ticket/ID --tag open", prepare, "state save ticket/ID --tag closed --tag user=ID", goBack}
	later := [][]string{
		{"state save ticket/ID"},
		{"state save ticket/ID --tag other"},
		{"state remove ticket/ID 2"},
		{"agent delete ticket/ID", "agent undelete ticket/ID"},
		{"agent fork ticket/ID ticket/ID-fork"},
		{"snapshot save ARCHIVE-2", "snapshot restore ARCHIVE-2 --agent ticket/ID --as ticket/ID-copy --yes"},
	}
	for _, i := range r.Perm(len(later))[:3] {
		d.ticket = append(d.ticket, later[i]...)
		for _, name := range []string{"ticket/ID-fork", "ticket/ID-copy"} {
			if strings.Contains(strings.Join(later[i], " "), name) {
				d.lostTag = append(d.lostTag, name)
			}
		}
	}
	if r.IntN(2) == 0 {
		d.ticket = append(d.ticket, "agent delete ticket/ID")
	}
	return d
}
