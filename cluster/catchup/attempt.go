// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

// Members provides access to the other members of the cluster.
type Members interface {
	Remote
	// IDs returns the IDs of the known members.
	IDs() []string
	// Log asks a member for the range of its log, and optionally to retain the log.
	Log(ctx context.Context, node string, ask LogRequest) (Log, error)
}

// LogRequest asks a member about its log.
type LogRequest struct {
	// Keep asks the member to retain its log for a while, starting at index From.
	Keep bool
	From uint64
	// Progress is the fetch's progress, which the leader shows in its status notes.
	Progress Progress
}

// Log describes the range of a member's log.
type Log struct {
	// First and Last are the first and last index. For an empty log, First is 0 and Last is the
	// state machine's index.
	First, Last uint64
	Applied     uint64
	Leads       bool
}

// reaches reports whether l still contains the entries that follow index, so that a replica at that
// index can catch up from the log.
func (l Log) reaches(index uint64) bool {
	if l.First == 0 {
		return index >= l.Last
	}
	return l.First <= max(index, 1)
}

// survey collects the members' answers.
type survey struct {
	leader  Log
	leading string
	logs    map[string]Log
}

const (
	// surveyTimeout is the timeout for polling all members.
	surveyTimeout = 3 * time.Second
	// logInterval is the interval at which a fetch logs its progress.
	logInterval = 10 * time.Second
)

var (
	errNoLeader = errors.New("no leader responds")
	// errOvertaken means that a whole checkpoint was fetched, but the leader's log has since been
	// truncated past it.
	errOvertaken = errors.New("the leader truncated its log past the checkpoint during the fetch; the node will fetch the changes")
)

// survey polls all members. It returns errNoLeader if none of them is the leader.
func (c *CatchUp) survey(ctx context.Context) (survey, error) {
	from := uint64(0)
	if m := c.fetch.readManifest(); m != nil {
		from = m.Meta.Index
	}
	s := c.ask(ctx, LogRequest{Keep: c.isBusy(), From: from, Progress: c.Progress()})
	if s.leading == "" {
		return s, errNoLeader
	}
	return s, nil
}

func (c *CatchUp) isBusy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy
}

func (c *CatchUp) ask(ctx context.Context, request LogRequest) survey {
	s := survey{logs: map[string]Log{}}
	for a := range async.PollEach(ctx, surveyTimeout, c.cfg.Members.IDs(), func(ctx context.Context, id string) (Log, error) {
		return c.cfg.Members.Log(ctx, id, request)
	}) {
		if a.Err != nil {
			c.cfg.Logger.Debug("failed to get a member's log range", "member", a.Node, "error", a.Err)
			continue
		}
		s.logs[a.Node] = a.Value
		if a.Value.Leads && (s.leading == "" || a.Value.Last > s.leader.Last) {
			s.leading, s.leader = a.Node, a.Value
		}
	}
	return s
}

// attempt fetches a checkpoint once and installs it. It also returns nil if no checkpoint is
// needed.
func (c *CatchUp) attempt(ctx context.Context, failures int, needed func(survey) bool) error {
	s, err := c.survey(ctx)
	if err != nil {
		return err
	}
	if !needed(s) {
		return nil
	}
	node, err := c.chooseSource(s, failures)
	if err != nil {
		return err
	}
	c.cfg.Logger.Info("fetching the state of another member", "source", node, "leader", s.leading, "log_begins", s.leader.First)
	keeping := c.retainLogs(ctx)
	defer keeping()
	_, applied := c.cfg.Reach()
	m, dir, err := c.fetch.fetch(ctx, node, max(s.leader.First, applied+1))
	if err != nil {
		return err
	}
	// Poll the members again. The leader may have changed, and its log must still contain the
	// entries that follow the checkpoint.
	s, err = c.survey(ctx)
	if err != nil {
		return err
	}
	if !s.leader.reaches(m.Meta.Index) {
		return fmt.Errorf("the log of %s now begins at index %d, after the checkpoint at index %d: %w", s.leading, s.leader.First, m.Meta.Index, errOvertaken)
	}
	return c.install(ctx, dir, m.Meta)
}

// chooseSource returns the member to fetch from. It prefers the source of a partial fetch, and then the
// follower with the newest state. After each failure it moves to the next member.
func (c *CatchUp) chooseSource(s survey, failures int) (string, error) {
	if m := c.fetch.readManifest(); m != nil && failures < maxSourceFailures {
		switch _, answers := s.logs[m.Source]; {
		case answers:
			return m.Source, nil
		case c.fetch.present(m) > 0:
			return "", fmt.Errorf("%s has the checkpoint but does not respond", m.Source)
		}
	}
	var nodes []string
	for id, l := range s.logs {
		if l.Applied != 0 && l.Applied >= s.leader.First {
			nodes = append(nodes, id)
		}
	}
	if len(nodes) == 0 {
		return "", errors.New("no member has a state that is recent enough for the leader's log")
	}
	slices.SortFunc(nodes, func(a, b string) int {
		x, y := s.logs[a], s.logs[b]
		if x.Leads != y.Leads {
			return cmp.Compare(number(x.Leads), number(y.Leads))
		}
		return cmp.Or(cmp.Compare(y.Applied, x.Applied), cmp.Compare(a, b))
	})
	return nodes[failures%len(nodes)], nil
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// retainLogs periodically asks the members to retain their logs, and reports the fetch's progress to
// them, until the returned function is called.
func (c *CatchUp) retainLogs(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		for said := time.Now(); async.Sleep(ctx, retainInterval); {
			p := c.Progress()
			c.ask(ctx, LogRequest{Keep: true, From: p.Index, Progress: p})
			if time.Since(said) >= logInterval {
				said = time.Now()
				c.cfg.Logger.Info("still fetching the state of another member", "progress", p.String())
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

func (c *CatchUp) install(ctx context.Context, dir string, meta fsm.Meta) error {
	if err := c.cfg.Adopt(ctx, dir, meta); err != nil {
		return err
	}
	c.mu.Lock()
	c.adopted, c.skips = meta.Index, 0
	c.mu.Unlock()
	c.fetched.Add(1)
	c.cfg.Logger.Info("installed the state of another member", "index", meta.Index, "term", meta.Term)
	return nil
}
