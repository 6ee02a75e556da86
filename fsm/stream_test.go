// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// streamTester drives a machine with commands for streams.
type streamTester struct{ *queueTester }

func newStreamTester(t *testing.T) streamTester {
	t.Helper()
	return streamTester{newQueueTester(t, table.Level4)}
}

// takeOver ends the agent's claim, if it has one, and claims the agent under a new lease.
func (s streamTester) takeOver(name string) {
	s.release(name)
	lease := s.newLease()
	s.do(&claim.OpenLease{Lease: lease, Instance: "i", TTL: time.Minute})
	s.do(&claim.Acquire{Resource: claim.Of(agentID(name)), Lease: lease})
}

func (s streamTester) release(name string) {
	if _, owner := s.agent(name); owner != nil {
		s.do(&claim.EndLease{Lease: owner.Lease})
	}
}

func chunks(step, attempt string, values ...string) hawser.StreamEntry {
	e := hawser.StreamEntry{Step: step, Attempt: attempt}
	for _, value := range values {
		e.Values = append(e.Values, json.RawMessage(value))
	}
	return e
}

func (s streamTester) appending(name string, entries ...hawser.StreamEntry) *stream.Append {
	s.serial++
	return &stream.Append{Agent: agentID(name), Fence: s.fence(name), Writer: [16]byte{1}, Sequence: s.serial, TTL: time.Hour, Entries: entries}
}

func (s streamTester) purging(name string) *history.Delete {
	a, _ := s.agent(name)
	request := s.request(name)
	request.Seen = a.Live
	return &history.Delete{Agent: agentID(name), Request: request, Purge: true}
}

// page returns all stored events of a stream.
func (s streamTester) page(name string) (all stream.Page) {
	s.see(func(v *fsm.View) error {
		for after := uint64(0); ; {
			p, err := stream.Read(v.Tx(), agentID(name), after)
			read := len(p.Events)
			p.Events = append(all.Events, p.Events...)
			if all = p; err != nil || read == 0 {
				return err
			}
			after = p.Events[len(p.Events)-1].Position.Number
		}
	})
	return all
}

// want compares a stream with a list such as "a=1 reset:a a=2 commit:a end:finished".
func (s streamTester) want(name, want string) {
	s.t.Helper()
	var got []string
	p := s.page(name)
	for _, e := range p.Events {
		if e.Type == hawser.StreamChunk {
			got = append(got, fmt.Sprintf("%s=%s", e.Step, e.Value))
		} else {
			got = append(got, strings.TrimSuffix(fmt.Sprintf("%s:%s@%d", e.Type, e.Step, e.Version), "@0"))
		}
	}
	if p.End != "" {
		got = append(got, "end:"+p.End)
	}
	if text := strings.Join(got, " "); text != want {
		s.t.Fatalf("the stream is %q, want %q", text, want)
	}
}

func (s streamTester) wantRefusal(c fsm.Command, want error) {
	s.t.Helper()
	if err := s.try(c).Err; !errors.Is(err, want) {
		s.t.Fatalf("%T: got %v, want %v", c, err, want)
	}
}

// expire runs the leader's expiry until no stream is due.
func (s streamTester) expire() {
	for {
		var due []hawser.AgentID
		s.see(func(v *fsm.View) (err error) {
			due, err = stream.Due(v.Tx(), time.Unix(0, s.stamp))
			return err
		})
		if len(due) == 0 {
			return
		}
		s.do(&stream.Expire{Agents: due})
	}
}

// checkUsage compares the namespace's usage with the stored batches, and returns the number of keys
// of batches, steps and the expiry index.
func (s streamTester) checkUsage() (keys int) {
	s.t.Helper()
	s.see(func(v *fsm.View) error {
		var stored uint64
		err := v.Tx().Scan([]byte{table.PrefixStream}, []byte{table.PrefixStream + 1}, func(key, value []byte) (bool, error) {
			if key[1] == 'e' || key[1] == 'x' {
				keys++
			}
			if key[1] == 'e' && strings.SplitN(string(key), "\x00", 3)[2][8] == 'b' {
				stored += uint64(len(key) + len(value))
			}
			return true, nil
		})
		if counted, _ := v.Tx().StreamBytes(hawser.DefaultNamespace); err == nil && counted != stored {
			err = fmt.Errorf("the namespace counts %d bytes of streams, but stores %d", counted, stored)
		}
		return err
	})
	return keys
}

// A new attempt of a step resets the streamed output of only that step. A retried append adds no
// events, and neither does an append by a former owner.
func TestStreams_NamedSteps(t *testing.T) {
	s := newStreamTester(t)
	s.wantRefusal(s.appending("a", chunks("x", "1", "0")), hawser.ErrNotFound)
	s.takeOver("a")
	s.do(s.appending("a", hawser.StreamEntry{Step: "x", Reset: true}))
	if s.page("a").Begun != 0 {
		t.Fatal("a reset created the stream")
	}
	first := s.appending("a", chunks("x", "1", "1", "2"), chunks("y", "1", "3"))
	s.do(first)
	s.do(s.appending("a", chunks("x", "1", "4")))
	s.do(first)
	late := s.appending("a", chunks("x", "1", "5"))
	s.takeOver("a")
	s.wantRefusal(late, hawser.ErrFenced)
	s.do(s.appending("a", chunks("x", "2", "6"), hawser.StreamEntry{Step: "y", Reset: true}, hawser.StreamEntry{Step: "y", Reset: true}))
	s.do(s.saving("a", "hawser.finished=true"))
	s.wantRefusal(s.appending("a", chunks("x", "2", "7")), hawser.ErrRefused)
	s.want("a", "x=1 x=2 y=3 x=4 reset:x x=6 reset:y end:finished")
}

// A turn is the streamed output that has no step name. A save commits the open turn only if the
// save's label hawser.LabelStreamed names that turn's attempt. If the agent's claim ends first, the
// turn is reset.
func TestStreams_Turns(t *testing.T) {
	s := newStreamTester(t)
	s.takeOver("a")
	s.do(s.appending("a", chunks("", "p", "1")))
	s.do(s.saving("a"))
	s.do(s.appending("a", chunks("", "p", "2")))
	s.do(s.saving("a", hawser.LabelStreamed+"=p"))
	s.do(s.appending("a", chunks("", "q", "3")))
	s.do(s.saving("a", hawser.LabelStreamed+"=p"))
	s.takeOver("a")
	s.do(s.appending("a", chunks("", "r", "4"), chunks("", "s", "5"), hawser.StreamEntry{Commit: true}))
	s.release("a")
	s.want("a", "turn-1=1 turn-1=2 commit:turn-1@2 turn-2=3 reset:turn-2 turn-3=4 reset:turn-3 turn-4=5 commit:turn-4")
}

// A new owner can run a finished agent again. The stream then stays open, also across a crash, until
// the agent finishes again.
func TestStreams_RerunOfFinishedAgent(t *testing.T) {
	s := newStreamTester(t)
	s.do(s.saving("a", "hawser.finished=true"))
	s.wantRefusal(s.appending("a", chunks("", "p", "0")), hawser.ErrRefused)
	s.takeOver("a")
	s.want("a", "end:finished")
	s.do(s.appending("a", chunks("", "p", "1")))
	s.want("a", "turn-1=1")
	s.takeOver("a")
	s.want("a", "turn-1=1 reset:turn-1")
	s.do(s.appending("a", chunks("", "q", "2")))
	s.do(s.saving("a", "hawser.finished=true", hawser.LabelStreamed+"=q"))
	s.wantRefusal(s.appending("a", chunks("", "r", "3")), hawser.ErrRefused)
	s.want("a", "turn-1=1 reset:turn-1 turn-2=2 commit:turn-2@2 end:finished")
}

// The reset of a turn does not discard the chunks of a step that is named like that turn.
func TestStreams_StepNamedLikeTurn(t *testing.T) {
	s := newStreamTester(t)
	for name, want := range map[string]string{
		"a":      "step:turn-1=1 turn-x=2 turn-1=3 reset:turn-1 reset:step:turn-1",
		"runs/a": "turn-1=1 turn-x=2 reset:turn-1",
	} {
		s.takeOver(name)
		s.do(s.appending(name, chunks("turn-1", "p", "1"), chunks("turn-x", "p", "2")))
		if name == "a" {
			s.do(s.appending(name, chunks("", "q", "3"), hawser.StreamEntry{Reset: true}))
		}
		s.do(s.appending(name, hawser.StreamEntry{Step: "turn-1", Reset: true}))
		s.want(name, want)
	}
}

// An agent's stream ends when the agent has the labels that the Python package sets on a finished,
// failed or cancelled durable run.
func TestStreams_EndOfRuns(t *testing.T) {
	s := newStreamTester(t)
	for labels, want := range map[string]string{
		"run=open":                  "",
		"run=waiting,question=Pay?": "",
		"run=waiting,question=The run has failed: ValueError":               "end:failed",
		"run=waiting,question=The run has failed: no,question_kind=program": "",
		"run=waiting,question=Retry?,question_kind=failed":                  "end:failed",
		"run=waiting,question=Retry?,question_kind=crashed":                 "end:failed",
		"run=done,hawser.finished=true":                                     "end:finished",
		"run=cancelled,workflow=v3:m:w,hawser.finished=true":                "",
		"run=cancelled,workflow=v3:m:w,hawser.finished=true,cleaned=true":   "end:cancelled",
	} {
		s.do(s.saving("runs/a", strings.Split(labels, ",")...))
		s.want("runs/a", want)
	}
}

// Streams count towards the quota until they expire, and have limits of their own.
func TestStreams_Limits(t *testing.T) {
	s := newStreamTester(t)
	s.do(s.saving("a"))
	large := chunks("x", "1", `"`+strings.Repeat("x", 6000)+`"`)
	s.do(s.appending("a", large))
	s.do(&quota.SetLimits{Namespace: hawser.DefaultNamespace, Bytes: 5000})
	s.wantRefusal(s.appending("a", chunks("x", "1", "1")), hawser.ErrStorageFull)
	s.wantRefusal(s.saving("b"), hawser.ErrStorageFull)
	s.do(s.appending("a", hawser.StreamEntry{Step: "x", Reset: true}))
	s.stamp += int64(time.Hour) + 1
	s.expire()
	s.do(s.saving("b"))
	for range 200 {
		s.do(s.appending("a", hawser.StreamEntry{Reset: true}))
	}
	s.wantRefusal(s.appending("a", chunks("x", "1", "1")), hawser.ErrOverloaded)
	s.stamp += int64(time.Second)
	s.do(s.appending("a", chunks("x", "1", "1")))
	s.do(&quota.SetLimits{Namespace: hawser.DefaultNamespace})
	tooMuch := chunks("x", "1", strings.Repeat("1", 64<<20))
	tx := s.appending("a", tooMuch)
	s.see(func(v *fsm.View) error { // apply the append to a view, because it is too large for a log entry; it is rejected before it writes anything
		res, err := tx.Apply(v.Tx())
		if err == nil && !errors.Is(res.Err, hawser.ErrStorageFull) {
			err = fmt.Errorf("an append above the stream's limit: %w", res.Err)
		}
		return err
	})
}

// Claim: a full stream expires only as many old events as a new chunk needs. Below level 11, it refuses the chunk.
func TestStreams_FullStreamKeepsTheNewestEvents(t *testing.T) {
	const chunkSize, fitting = 128 << 10, 511
	large := chunks("x", "1", strings.Repeat("1", chunkSize))
	for _, level := range []uint32{table.Level10, table.Level11} {
		s := streamTester{newQueueTester(t, level)}
		s.do(s.saving("a"))
		for range fitting {
			s.stamp += int64(10 * time.Millisecond)
			s.do(s.appending("a", large))
		}
		if p := s.page("a"); len(p.Events) != fitting {
			t.Fatalf("level %d: a stream below its limit has %d events, want %d", level, len(p.Events), fitting)
		}
		if level == table.Level10 {
			s.wantRefusal(s.appending("a", large), hawser.ErrStorageFull)
			continue
		}
		s.do(s.appending("a", large))
		s.do(s.appending("a", chunks("x", "2", strings.Repeat("2", chunkSize))))
		s.checkUsage()
		p := s.page("a")
		if got := p.Expired - p.Begun; got != 2 {
			t.Errorf("%d events have expired, want 2", got)
		}
		if reset := p.Events[len(p.Events)-2]; reset.Type != hawser.StreamReset {
			t.Errorf("the second attempt follows the event %v, want a reset", reset.Type)
		}
		s.stamp += int64(time.Hour) + 1
		s.expire()
		if p := s.page("a"); len(p.Events) != 0 {
			t.Errorf("%d events outlive their TTL", len(p.Events))
		}
	}
}

// Under random commands the usage stays exact, numbers are never reused, replicas agree however they
// batch the log, and expiry leaves no events, steps or index entries.
func TestStreams_Random(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	s, newest := newStreamTester(t), map[string]uint64{}
	for range 600 {
		name, step, attempt := pick(rng, "a", "a/b", "c"), pick(rng, "", "", "x", "y"), pick(rng, "1", "2")
		s.stamp += pick[int64](rng, 0, 0, 0, 3e8)
		switch rng.IntN(14) {
		case 0:
			s.takeOver(name)
		case 1:
			s.release(name)
		case 2, 3:
			s.try(s.saving(name, hawser.LabelStreamed+"="+attempt))
		case 4:
			s.try(s.purging(name))
			s.want(name, "")
		case 5:
			s.expire()
		default:
			c := s.appending(name, pick(rng, chunks(step, attempt, "1", "2"), chunks(step, attempt, "3"), hawser.StreamEntry{Step: step, Reset: true}))
			c.TTL, c.Close = pick(rng, time.Second, 5*time.Second), rng.IntN(20) == 0
			s.try(c)
		}
		s.checkUsage()
		if p := s.page(name); p.Begun != 0 {
			if p.Last < newest[name] || uint64(len(p.Events)) != p.Last-p.Expired {
				t.Fatalf("%s has %d events in (%d, %d], and had reached %d", name, len(p.Events), p.Expired, p.Last, newest[name])
			}
			newest[name] = p.Last
		}
	}
	for name := range newest {
		s.release(name)
	}
	s.stamp += int64(time.Minute)
	if s.expire(); s.checkUsage() != 0 {
		t.Error("keys remain after the expiry")
	}
	fsm.CheckStore(t, s.m)
	(&queueGenerator{queueTester: s.queueTester, rng: rng}).checkBatching()
}
