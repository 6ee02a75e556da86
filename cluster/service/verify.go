// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxVerifying limits concurrent verifications. Each holds two states in memory.
	maxVerifying = 1
	// readRate limits full scans, in bytes per second, so that they leave disk and CPU capacity for
	// agents' calls.
	readRate = 64 << 20
	// maxBad is the maximum number of bad versions reported per agent.
	maxBad = 1000
)

// Verify implements hawserv1.StateServer. It verifies this node's copy of the data. Each agent is
// read as of the time when it is verified. If the node lacks the memory for some versions, Verify checks all
// others, and then returns an error that matches hawser.ErrTooLarge.
func (s *Service) Verify(r *hawserv1.VerifyRequest, stream grpc.ServerStreamingServer[hawserv1.VerifyResponse]) error {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return err
	}
	release, err := acquireSlot(s.verifying, "verify")
	if err != nil {
		return err
	}
	defer release()
	b, view, err := s.view(stream.Context(), r.GetRead())
	if err != nil {
		return err
	}
	closeView(view)
	v := verification{b: b, stream: stream, reading: flowcontrol.NewThrottle(readRate, &b.Machine.Disk().Pacer)}
	return v.run(namespace, prefix)
}

// scopeOf returns the namespace and prefix that a request names, in canonical
// form; an empty namespace is the default one.
func scopeOf(namespace, prefix string) (string, string, error) {
	if namespace == "" {
		namespace = hawser.DefaultNamespace
	}
	if err := hawser.CheckNamespace(namespace); err != nil {
		return "", "", err
	}
	prefix, err := hawser.NewPrefix(prefix)
	return namespace, prefix, err
}

// verification is one call of Verify.
type verification struct {
	b       *Backend
	stream  grpc.ServerStreamingServer[hawserv1.VerifyResponse]
	reading *flowcontrol.Throttle
	sum     hawserv1.VerifyResponse
	// lastSent is the time of the last message.
	lastSent time.Time
	// skipped counts the versions that did not fit into the node's memory, and largest is the one that needs
	// the most.
	skipped int
	largest scrub.MemoryError
}

// progressInterval is the interval between progress messages while one agent is being verified.
const progressInterval = time.Second

// sendProgress sends an empty message if none was sent for progressInterval.
func (v *verification) sendProgress() error {
	if time.Since(v.lastSent) < progressInterval {
		return nil
	}
	return v.send(&hawserv1.VerifyResponse{Header: v.b.nodeHeader()})
}

func (v *verification) send(m *hawserv1.VerifyResponse) error {
	v.lastSent = time.Now()
	return v.stream.Send(m)
}

func (v *verification) run(namespace, prefix string) error {
	if err := v.sendProgress(); err != nil {
		return err
	}
	for after, more := "", true; more; {
		agents, err := v.page(namespace, prefix, after)
		if err != nil {
			return err
		}
		for _, id := range agents {
			if err := v.agent(id); err != nil {
				return err
			}
			after = id.Name
		}
		more = len(agents) > 0
	}
	if v.skipped > 0 {
		return hawser.Errorf(hawser.CodeTooLarge, "verify", v.b.Self,
			"the node has checked only the checksums of %d versions: %v; give the node more memory, or verify at a larger node", v.skipped, &v.largest)
	}
	v.sum.Header = v.b.nodeHeader()
	return v.send(&v.sum)
}

// page lists the next agents.
func (v *verification) page(namespace, prefix, after string) ([]hawser.AgentID, error) {
	view, err := v.b.Machine.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	agents, err := view.Agents(namespace, prefix, after, 0)
	ids := make([]hawser.AgentID, len(agents))
	for i, a := range agents {
		ids[i] = a.ID
	}
	return ids, err
}

// agent verifies one agent and sends its report, unless the agent was deleted.
func (v *verification) agent(id hawser.AgentID) error {
	report := &hawserv1.VerifyResponse{Header: v.b.nodeHeader(), Agent: wire.AgentToProto(id)}
	for from, more := uint64(1), true; more; more = from != 0 {
		next, err := v.numbers(id, from, report)
		if errors.Is(err, hawser.ErrNotFound) {
			return nil // the agent was deleted during the verification
		}
		if err != nil {
			return err
		}
		from = next
	}
	if err := v.marked(id, report); err != nil {
		return err
	}
	v.sum.Versions += report.GetVersions()
	v.sum.Bytes += report.GetBytes()
	return v.send(report)
}

// marked adds the versions that are already marked bad to report. They are not rebuilt again.
func (v *verification) marked(id hawser.AgentID, report *hawserv1.VerifyResponse) error {
	view, err := v.b.Machine.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	for before, more := uint64(0), true; more; {
		versions, err := view.Versions(id, before, hawser.MaxPage)
		if errors.Is(err, hawser.ErrNotFound) {
			return nil // the agent was deleted during the verification
		}
		if err != nil {
			return err
		}
		for _, version := range versions {
			before = version.Number
			if version.State == hawser.VersionBad && len(report.GetBad()) < maxBad {
				report.Bad = append(report.Bad, &hawserv1.BadVersion{Number: version.Number, Reason: "the version was already marked bad"})
			}
		}
		more = len(versions) == hawser.MaxPage
	}
	return nil
}

// numbers verifies a batch of an agent's versions, and holds a view only for that batch. It returns
// the next version number to verify, or 0 at the end.
func (v *verification) numbers(id hawser.AgentID, from uint64, report *hawserv1.VerifyResponse) (next uint64, err error) {
	view, err := v.b.Machine.View()
	if err != nil {
		return 0, err
	}
	defer closeView(view)
	var stopped error
	next, _, err = v.b.Gate.Verify(v.stream.Context(), view, id, from, 0, func(found history.Verdict) bool {
		v.record(found, report)
		if stopped = v.reading.Wait(v.stream.Context(), found.Bytes); stopped == nil {
			stopped = v.sendProgress()
		}
		return stopped == nil
	})
	return next, errors.Join(err, stopped)
}

// record adds the result for one version to its agent's report.
func (v *verification) record(found history.Verdict, report *hawserv1.VerifyResponse) {
	if short, ok := errors.AsType[*scrub.MemoryError](found.Err); ok {
		v.skipped++
		if short.Needed > v.largest.Needed {
			v.largest = *short
		}
		return
	}
	report.Versions++
	report.Bytes += uint64(found.Version.Size)
	if found.Err != nil && len(report.GetBad()) < maxBad {
		report.Bad = append(report.Bad, &hawserv1.BadVersion{Number: found.Version.Number, Reason: found.Err.Error()})
	}
}
