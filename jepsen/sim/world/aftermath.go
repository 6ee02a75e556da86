// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// These are the names of the checks of a restored cluster's first minutes.
const (
	retentionVerdict = "retention waits after a restore"
	limitsVerdict    = "limits hold across a restore"
	tagsVerdict      = "tags survive a restore"
	streamsVerdict   = "streams show a restore's gap"
)

const (
	// ownersReturnWithin is the time that the owners of a lost cluster may need to claim their agents
	// again.
	ownersReturnWithin = 24 * time.Second
	// The resident streams firstHalf before the loss, and secondHalf after the restore.
	firstHalf, secondHalf = "Do not ", "sign the contract."
)

// jobQueue is the prefix of the resident's jobs.
const jobQueue = "jobs"

// speech is a stream that a loss of the cluster interrupts. The agent speaker has streamed firstHalf, and
// heard is the position of that chunk.
type speech struct {
	speaker string
	heard   hawser.StreamPosition
}

// startJobs claims one of two jobs that share a concurrency limit of 1, and runs one of two jobs that
// share a rate of one per hour. It then adds a job without a limit. In an aged cluster, the import of
// the floors has used that rate already.
func (r *resident) startJobs(ctx context.Context, isAged bool) error {
	start := func(name string, opts ...client.SaveOption) error {
		_, err := r.conn.Agent(jobQueue+"/"+name).Save(ctx, nil, append(opts, client.WakeAt(jobQueue, time.Time{}))...)
		return err
	}
	for i := range 2 {
		if err := errors.Join(
			start(fmt.Sprint("limited-", i), client.Label(hawser.LabelLimit, "limited"), client.Label(hawser.LabelConcurrency, "1")),
			start(fmt.Sprint("rated-", i), client.Label(hawser.LabelLimit, "rated"), client.Label(hawser.LabelRate, fmt.Sprint("1/", time.Hour.Milliseconds()))),
		); err != nil {
			return err
		}
	}
	want := 2
	if isAged {
		want = 1
	}
	for granted := 0; granted < want; {
		claims, err := r.conn.ClaimDue(ctx, client.DueRequest{Prefix: jobQueue, Max: 4, Wait: time.Second})
		for _, c := range claims {
			if granted++; err == nil && strings.Contains(c.Agent().ID().Name, "/rated-") {
				_, err = c.Save(ctx, nil, client.Finish())
				err = errors.Join(err, c.Release(ctx))
			}
		}
		if err != nil {
			return err
		}
	}
	return start("free")
}

// beginSpeech streams firstHalf for a new agent.
func (r *resident) beginSpeech(ctx context.Context) (speech, error) {
	speaker := r.newName("speaker-")
	if _, err := r.speak(ctx, speaker, firstHalf); err != nil {
		return speech{}, err
	}
	for e, err := range r.conn.Agent(speaker).FollowStream(ctx) {
		return speech{speaker, e.Position}, err
	}
	return speech{}, errors.New("the stream is empty")
}

// speak claims and saves an agent, and appends text to its stream.
func (r *resident) speak(ctx context.Context, name, text string) (*client.Claim, error) {
	claim, err := r.conn.Agent(name).Claim(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := claim.Save(ctx, []byte(text), client.Overwrite()); err != nil {
		return nil, err
	}
	w := claim.StreamWriter(client.StreamOptions{TTL: hawser.MaxStreamTTL})
	defer w.Close()
	err = w.Append(ctx, hawser.StreamEntry{Step: r.newName("step-"), Attempt: "first", Values: []json.RawMessage{json.RawMessage(strconv.Quote(text))}})
	return claim, errors.Join(err, w.Flush(ctx))
}

// checkAftermath checks that a restored cluster does no harm in its first minutes, and then resumes
// retention. It uses the resident's connection, which must switch to this cluster.
func (w *world) checkAftermath(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*runner.RecoverTime+time.Duration(len(workload.TagQueries))*w.queryTime())
	defer cancel()
	r := w.backups.resident
	// The save also waits until the nodes have noticed the end of a full disk.
	if err := retry(ctx, func(ctx context.Context) error { return errors.Join(r.setRetention(ctx, ""), r.save(ctx, "switched")) }); err != nil {
		return &runner.BehaviorError{What: "a client of the lost cluster does not switch", Err: err}
	}
	if err := errors.Join(w.checkLimits(ctx, r), w.checkStream(ctx, r, w.backups.interrupted), w.checkTags(ctx, r)); err != nil {
		return err
	}
	w.backups.expectKept(w)
	_, err := r.conn.ResumeRetention(ctx)
	return err
}

// queryTime returns the time that the distances may add to a query over tags, which reads many pages.
func (w *world) queryTime() time.Duration { return 100 * w.RoundTrip }

// checkTags compares each query over the resident's restored agents with a filtered list.
func (w *world) checkTags(ctx context.Context, r *resident) error {
	for _, tags := range workload.TagQueries {
		var found, want []string
		if err := retryWithin(ctx, attemptTime+w.queryTime(), func(ctx context.Context) (err error) {
			found, want, err = workload.QueryAndList(ctx, r.conn, "", tags)
			return err
		}); err != nil {
			return &runner.BehaviorError{What: tagsVerdict, Err: err}
		}
		if w.count(tagsVerdict); !slices.Equal(found, want) {
			w.report(tagsVerdict, fmt.Errorf("the query %q found %q, but a list has %q", tags, found, want))
		}
	}
	return nil
}

// checkLimits lets a new worker ask for jobs. It must get the job without a limit, and no other.
func (w *world) checkLimits(ctx context.Context, r *resident) error {
	for hasFree, isDone := false, false; !isDone; {
		isDone = hasFree // ask once more after the job without a limit
		claims, err := r.conn.ClaimDue(ctx, client.DueRequest{Prefix: jobQueue, Max: 4, Wait: time.Second})
		if err != nil {
			return &runner.BehaviorError{What: limitsVerdict, Err: fmt.Errorf("claim the job without a limit: %w", err)}
		}
		for _, c := range claims {
			switch name := c.Agent().ID().Name; {
			case strings.Contains(name, "/rated-"):
				w.report(limitsVerdict, fmt.Errorf("%s was granted, although its rate is one per hour and a lost cluster has started another job", name))
			case !strings.Contains(name, "/limited-"):
				hasFree = true
			case w.recorder.Now() < ownersReturnWithin:
				w.report(limitsVerdict, fmt.Errorf("%s was granted, although an owner from a lost cluster may still occupy its limit", name))
			}
			defer c.Release(ctx) //nolint:errcheck // on failure, the claim expires with its TTL
		}
	}
	w.count(limitsVerdict)
	return nil
}

// checkStream completes the speaker's text. Neither a new reader nor a returning reader may then reach a
// normal end without a sign that events were lost.
func (w *world) checkStream(ctx context.Context, r *resident, s speech) error {
	claim, err := r.speak(ctx, s.speaker, secondHalf)
	if err == nil {
		_, err = claim.Save(ctx, nil, client.Finish())
		err = errors.Join(err, claim.Release(ctx))
	}
	if err != nil {
		return err
	}
	for after, text := range map[hawser.StreamPosition]string{{}: "", s.heard: firstHalf} {
		for e, err := range r.conn.Agent(s.speaker).FollowStream(ctx, client.StreamAfter(after)) {
			if errors.Is(err, hawser.ErrCompacted) {
				break
			}
			if err != nil {
				return err
			}
			var chunk string
			_ = json.Unmarshal(e.Value, &chunk) // only chunks have a value
			if text += chunk; e.Type == hawser.StreamEnd && text != firstHalf+secondHalf {
				w.report(streamsVerdict, fmt.Errorf("a reader got %q and a normal end, instead of %q", text, firstHalf+secondHalf))
			}
			if e.Type == hawser.StreamEnd || e.Type == hawser.StreamExpired {
				break
			}
		}
		w.count(streamsVerdict)
	}
	return nil
}
