// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
)

type threadAnswer struct {
	Agents []threadAgent `json:"agents" doc:"the agents of the conversation, with its root first; empty if the agent belongs to none"`
}

type threadAgent struct {
	Agent      string `json:"agent"`
	Deleted    bool   `json:"deleted" doc:"whether the agent is deleted, and can be undeleted"`
	RolledBack bool   `json:"rolled_back_together" doc:"whether a rollback of the agent in the path includes this agent"`
}

func (s *Server) showThread(ctx context.Context, in *named) (*threadAnswer, error) {
	if _, err := in.agent().Show(ctx); errors.Is(err, hawser.ErrPermissionDenied) { // Members would find no conversation
		return nil, err
	}
	members, err := thread.Members(ctx, in.client, in.id.Name)
	out := &threadAnswer{Agents: []threadAgent{}}
	for _, m := range members {
		out.Agents = append(out.Agents, threadAgent{m.Name, m.Live == nil, m.IsRolledBackWith(in.id.Name)})
	}
	return out, err
}

// threadDeleteTimeout limits the deletion of the LangGraph server's thread, which continues if the caller disconnects.
const threadDeleteTimeout = time.Minute

type undeleteRequest struct {
	named
	Force bool `query:"force" doc:"undelete a thread of the LangGraph server even if a new thread has its id"`
}

// newestVersion can be embedded without hiding its own field Version.
type newestVersion = jsonview.Version

type undeleteAnswer struct {
	newestVersion
	Missing []string      `json:"missing,omitempty" doc:"up to 1,000 agents of the conversation, or below the name, that are still missing"`
	Lost    []string      `json:"lost,omitempty" doc:"those of the missing agents that the conversation needs, and that only an archive can restore; the undelete is then incomplete"`
	Report  rewind.Report `json:"report,omitzero" doc:"the work that the undelete starts"`
}

// undelete makes dozens of reads that depend on each other. They are local, so that the response does
// not wait for a round trip each.
func (s *Server) undelete(ctx context.Context, in *undeleteRequest) (*undeleteAnswer, error) {
	ctx, err := s.withLocalReads(ctx, in.id)
	if err != nil {
		return nil, err
	}
	reportCtx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_, report, _ := checker(in.client).Undelete(reportCtx, in.agent(), in.Force) // the report contains the error
	u, err := thread.Undelete(ctx, in.client, in.agent(), in.Force)
	missing := u.Missing()
	return &undeleteAnswer{jsonview.OfVersion(u.Head), missing[:min(len(missing), maxRemaining)], u.Lost, report}, err
}

type eraseAnswer struct {
	Warnings []string `json:"warnings" doc:"sentences about the agents below the name, about the data that other conversations share, and about the places that the erasure cannot check or rewrite"`
}

// maxRemaining limits the names in the error of an incomplete erasure.
const maxRemaining = 1000

// incompleteError is the error of an erasure that has left agents.
type incompleteError struct {
	error
	remaining []string
}

// Unwrap returns the cause.
func (e *incompleteError) Unwrap() error { return e.error }

func (s *Server) erase(ctx context.Context, in *named) (*eraseAnswer, error) {
	report, err := erasure.Erase(ctx, in.client, in.id.Name)
	if n := len(report.Remaining); n > 0 {
		return nil, &incompleteError{err, report.Remaining[:min(n, maxRemaining)]}
	}
	return &eraseAnswer{Warnings: append([]string{}, report.Warnings...)}, err
}

// remaining holds the response headers that report the agents of a conversation that a purge has not
// reached. Unlike an erasure, the request does not fail then, because a program may purge the parts before their root.
type remaining struct {
	Count  string `json:"-" header:"Hawser-Remaining" doc:"after a purge: the number of agents of the conversation, or below the name, that remain, or unknown if only an erasure can list them"`
	Agents string `json:"-" header:"Hawser-Remaining-Agents" doc:"the first of those agents, percent-encoded and separated by commas"`
	Parts  string `json:"-" header:"Hawser-Remaining-Parts" doc:"how many of those agents, from the first on, belong to the purged agent alone, such as the transcripts of a session's subagents; the purge is then incomplete"`
}

// maxRemainingBytes limits the header Hawser-Remaining-Agents. Any one name fits.
const maxRemainingBytes = 2048

// remainingAfter returns the headers for a purge of an agent. Call it before the purge.
func remainingAfter(ctx context.Context, c *client.Client, name string) remaining {
	others, err := thread.RestOf(ctx, c, name)
	if err != nil || (len(others) == 0 && hasUnlistedParts(ctx, c, name)) {
		return remaining{Count: "unknown"}
	}
	below, err := thread.Below(ctx, c, name)
	if err != nil {
		return remaining{Count: "unknown"}
	}
	rest := slices.DeleteFunc(thread.Names(others), func(other string) bool { return !thread.BelongsTo(other, name) })
	parts := len(rest)
	rest = thread.Union(thread.Union(rest, thread.Names(others)), below)
	if len(rest) == 0 {
		return remaining{}
	}
	var names []string
	size := 0
	for _, other := range rest {
		encoded := strings.ReplaceAll(url.PathEscape(other), "%2F", "/")
		if size += len(encoded) + len(","); size > maxRemainingBytes {
			break
		}
		names = append(names, encoded)
	}
	out := remaining{Count: strconv.Itoa(len(rest)), Agents: strings.Join(names, ",")}
	if parts > 0 {
		out.Parts = strconv.Itoa(parts)
	}
	return out
}

// hasUnlistedParts reports whether an agent may have parts that only a scan of a prefix finds. Such a scan
// can take longer than a request may.
func hasUnlistedParts(ctx context.Context, c *client.Client, name string) bool {
	if needsSearch, err := thread.NeedsSearch(ctx, c, name); err != nil || needsSearch {
		return true
	}
	shared, err := thread.SharedPrefixes(ctx, c, []string{name})
	return err != nil || len(shared) > 0
}
