// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type activityRequest struct {
	space
	Status   string            `query:"status" enum:"running,waiting,failed,crashed,cancelled,done" doc:"only items with this status"`
	Since    time.Time         `query:"since" doc:"only items that were active since this time, such as 2026-01-31T08:00:00Z"`
	Until    time.Time         `query:"until" doc:"only items whose last activity is before this time"`
	ID       string            `query:"id" doc:"only items whose id contains this text, ignoring case, or whose root agent has this name"`
	Workflow string            `query:"workflow" doc:"only runs whose workflow's name contains this text, ignoring case, and threads of the LangGraph server whose graph's name does"`
	Limit    uint64            `query:"limit" doc:"maximum number of items per page, up to 100; default: 100"`
	Page     activity.Position `query:"page" doc:"page token: the next field of the previous page"`
	Preview  bool              `query:"preview" doc:"if true, a first page may be a preview instead of waiting for the node to scan a large namespace"`
}

type activityAnswer struct {
	Items         []activityItem `json:"items" doc:"conversations and runs, with the most recent activity first"`
	Next          string         `json:"next" doc:"token for the next page; empty on the last page. Earlier pages may be short or empty"`
	Conversations int            `json:"conversations" doc:"number of conversations in the namespace, regardless of the filters"`
	Runs          int            `json:"runs" doc:"number of runs in the namespace, regardless of the filters"`
	Complete      bool           `json:"complete" doc:"false if items may be missing: in a preview, or because the scan stopped after a million agents"`
	Preview       bool           `json:"preview,omitempty" doc:"true if the page has only the newest threads of the LangGraph server; repeat the request for the whole list"`
}

type activityItem struct {
	Kind        string            `json:"kind" doc:"the program that stores the item: langgraph-server, langgraph, ai-sdk, openai, claude, adk, pydantic-ai, mastra or eino for a conversation; durable, workflow-sdk, mastra-run or a2a for a run"`
	Status      string            `json:"status,omitempty" doc:"one of the values of the parameter status; omitted if the program stores no status"`
	ActiveAt    time.Time         `json:"active_at" doc:"time of the last activity"`
	Version     jsonview.Version  `json:"version" doc:"the newest version of the item's root agent"`
	Checkpoints *jsonview.Version `json:"checkpoints,omitempty" doc:"the newest version of the checkpoints, for a thread of the LangGraph server"`
}

func (s *Server) listActivity(ctx context.Context, in *activityRequest) (*activityAnswer, error) {
	q := activity.Query{
		Status: activity.Status(in.Status), Since: in.Since, Until: in.Until, ID: in.ID, Workflow: in.Workflow,
		After: in.Page, AllowPreview: in.Preview,
	}
	if q.Status != "" && !slices.Contains(activity.Statuses, q.Status) {
		return nil, invalid("status", "must be running, waiting, failed, crashed, cancelled or done")
	}
	q.Limit = min(paged{Limit: in.Limit}.size(), hawser.DefaultPage)
	page, err := s.activity.List(ctx, in.client, q)
	out := &activityAnswer{
		Items: []activityItem{}, Next: page.Next.String(), Conversations: page.Conversations, Runs: page.Runs,
		Complete: page.IsComplete, Preview: page.IsPreview,
	}
	for _, found := range page.Items {
		item := activityItem{Kind: string(found.Kind), Status: string(found.Status), ActiveAt: found.ActiveAt.UTC(), Version: jsonview.OfVersion(found.Version)}
		if found.Checkpoints != nil {
			item.Checkpoints = new(jsonview.OfVersion(*found.Checkpoints))
		}
		out.Items = append(out.Items, item)
	}
	return out, err
}

// addStatuses sets the status of each agent that has one.
func addStatuses(ctx context.Context, c *client.Client, agents []listedAgent) error {
	reader, err := activity.NewReader(ctx, c)
	if err != nil {
		return err
	}
	for i, a := range agents {
		status, err := reader.StatusOf(ctx, a.found)
		if err != nil {
			return err
		}
		agents[i].Status = string(status)
	}
	return nil
}
