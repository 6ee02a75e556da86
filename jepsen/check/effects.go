// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// FailedEnd is the result recorded for a failed effect.
const FailedEnd = "failed"

// Effects checks the calls that agents made to an external server. The ID of an effect with the
// retry policy begins with "retry". According to docs/effects.md:
//
//   - Once the result of an effect is recorded, neither the agent nor a later fork runs the effect
//     again. A caller that begins it receives the result (2, 4).
//   - All callers receive the same result, which matches both the final journal and the server's
//     response for the effect's key (2, 8). An effect that is known to have begun is in the
//     journal.
//   - With the ask and skip policies, the server receives at most one request per key (1).
//   - The number of requests does not exceed the number of permissions in the journal.
//   - The key of an agent's effect never changes. Agents do not share keys, except that a fork
//     shares the keys of effects that its source began before the fork (4, 5).
//   - A fork that has not begun an effect itself receives the result from its source.
//   - A version and an effect result that were saved together both exist, or neither does (6).
//   - No effect begins under a released claim (7).
//   - A restore reports every effect that began after the version was created, even after a
//     rollback to that version, with any result recorded by then (3).
//
// Hawser does not guarantee, and Effects does not check, that an effect with the retry policy runs
// only once or in one caller at a time, that an effect that the server executed is eventually
// finished, or that a restore omits effects that the version already includes.
func Effects(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "effects"}
	j := &journals{Verdict: &v, effects: map[string]map[string]*effect{}, forks: map[string]history.Op{}, requests: map[string][]history.Op{}}
	for _, op := range ops {
		j.index(op)
	}
	for _, node := range slices.Sorted(maps.Keys(final)) {
		j.addSaved(node, ops, final[node])
	}
	for _, agent := range slices.Sorted(maps.Keys(j.effects)) {
		for _, id := range slices.Sorted(maps.Keys(j.effects[agent])) {
			v.Checked++
			j.check(j.effects[agent][id])
		}
	}
	j.checkKeys()
	j.checkRestores(ops)
	return v
}

// journals holds everything that the history shows about the effects of all agents.
type journals struct {
	*Verdict

	// effects is keyed by agent name and then by effect ID. forks is keyed by the name of the agent
	// that the fork created. requests is keyed by the effect's idempotency key.
	effects  map[string]map[string]*effect
	forks    map[string]history.Op
	requests map[string][]history.Op
}

const never = time.Duration(math.MaxInt64)

// effect holds the operations on one effect of an agent.
type effect struct {
	agent, id string
	// tries lists the attempts to run the effect. paid lists the requests that those attempts sent
	// to the payment server.
	tries, paid []history.Op
	// ends are the operations that received or recorded the effect's result.
	ends []history.Op
	// journal is the read of the effect's journal entry at the end of the run.
	journal *history.Op
	// first is the time of the first attempt. begun is a time by which the effect had certainly
	// started. ended is a time by which its result was certainly recorded.
	first, begun, ended time.Duration
	key                 string
}

// of returns the record of an effect, creating it if necessary.
func (j *journals) of(agent, id string) *effect {
	if j.effects[agent] == nil {
		j.effects[agent] = map[string]*effect{}
	}
	e := j.effects[agent][id]
	if e == nil {
		e = &effect{agent: agent, id: id, first: never, begun: never, ended: never}
		j.effects[agent][id] = e
	}
	return e
}

// resultOf returns the effect result that op received or recorded, or "".
func resultOf(op history.Op) string {
	if op.Kind == history.Save {
		return op.Values[0]
	}
	return op.Value
}

// index adds an operation to the records of effects, forks and payment requests.
func (j *journals) index(op history.Op) {
	if op.Kind == history.Fork && op.Outcome == history.OK {
		j.forks[op.Agent] = op
	}
	if op.Kind == history.Restore && op.Outcome == history.OK {
		j.addRestored(op)
	}
	if op.Effect == "" {
		return
	}
	e := j.of(op.Agent, op.Effect)
	switch {
	case op.Kind == history.Pay:
		e.paid = append(e.paid, op)
		j.requests[op.Key] = append(j.requests[op.Key], op)
	case op.Kind == history.Journal:
		e.journal = &op
	case op.Deposed:
		if op.Outcome == history.OK {
			j.add("the claim had been released: %s", describe(op))
		}
		return
	case op.Kind == history.Run || op.Kind == history.Begin:
		e.tries = append(e.tries, op)
		e.first = min(e.first, op.Call)
	}
	if op.Key != "" {
		if e.key != "" && e.key != op.Key {
			j.add("the effect's key changed from %q: %s", e.key, describe(op))
		}
		e.key = op.Key
	}
	if op.Key != "" || op.Outcome == history.OK {
		e.begun = min(e.begun, op.Return)
	}
	if op.Outcome == history.OK && op.Kind != history.Pay && resultOf(op) != "" {
		e.ends, e.ended = append(e.ends, op), min(e.ended, op.Return)
	}
}

// addRestored records the effect results that a restore reported.
func (j *journals) addRestored(op history.Op) {
	for i := 0; i+1 < len(op.Values); i += 2 {
		e := j.of(op.Agent, op.Values[i])
		e.begun = min(e.begun, op.Return)
		if op.Values[i+1] != "" {
			was := op
			was.Value, was.Values = op.Values[i+1], nil
			e.ends, e.ended = append(e.ends, was), min(e.ended, op.Return)
		}
	}
}

// addSaved records the effect results that were saved with versions that exist on node.
func (j *journals) addSaved(node string, ops []history.Op, chains map[string]Chain) {
	stored := map[string]bool{}
	for agent, chain := range chains {
		for _, made := range chain {
			stored[agent+" "+made.Value] = true
		}
	}
	for _, op := range ops {
		if op.Kind != history.Save || op.Effect == "" {
			continue
		}
		is := stored[op.Agent+" "+op.Value]
		e := j.of(op.Agent, op.Effect)
		switch {
		case is && op.Outcome == history.Unknown:
			e.ends = append(e.ends, op)
		case is && op.Outcome == history.Failed:
			j.add("node %s has the version: %s", node, describe(op))
		case !is && op.Outcome == history.OK:
			j.add("node %s does not have the version: %s", node, describe(op))
		case !is && j.onlyFrom(e, op):
			j.add("node %s does not have the version, but the effect's outcome is recorded: %s", node, describe(op))
		}
	}
}

// onlyFrom reports whether the given save is the only operation that can have recorded the result
// of effect e. That is the case if no other caller ran the effect, and the agent is not a fork.
func (j *journals) onlyFrom(e *effect, save history.Op) bool {
	_, isFork := j.forks[e.agent]
	ran := 0
	for _, op := range e.tries {
		if op.Key != "" {
			ran++
		}
	}
	return !isFork && ran == 1 && e.journal != nil && e.journal.Value == save.Values[0]
}

// check checks the recorded operations on one effect against the guarantees that [Effects] lists.
func (j *journals) check(e *effect) {
	ended := j.ended(e.agent, e.id)
	for _, op := range e.tries {
		if op.Key != "" && op.Call > ended {
			j.add("the effect ran after its outcome was recorded, by %.3fs: %s", ended.Seconds(), describe(op))
		}
	}
	for _, op := range e.ends {
		if first := e.ends[0]; resultOf(op) != resultOf(first) {
			j.add("one effect has two outcomes: %s\n  and %s", describe(first), describe(op))
		}
		if !j.serverReturned(e, resultOf(op)) {
			j.add("the server did not return this result for the key %q: %s", j.key(e.agent, e.id), describe(op))
		}
	}
	j.checkInherited(e)
	if e.journal == nil {
		return // the journal was never read
	}
	if e.journal.Outcome == history.Failed && e.begun < e.journal.Call {
		j.add("the journal of agent %s lacks an effect that began by %.3fs: %q", e.agent, e.begun.Seconds(), e.id)
	}
	if len(e.ends) > 0 && e.journal.Value == "" {
		j.add("the effect's outcome is not in the journal: %s", describe(e.ends[0]))
	}
	if uint64(len(e.paid)) > e.journal.Number {
		j.add("%d requests were sent, but only %d attempts were permitted: %s", len(e.paid), e.journal.Number, describe(e.paid[len(e.paid)-1]))
	}
}

// serverReturned reports whether the payment server returned the given result for the effect's key.
func (j *journals) serverReturned(e *effect, end string) bool {
	asked := j.requests[j.key(e.agent, e.id)]
	if end == FailedEnd {
		return slices.ContainsFunc(asked, func(op history.Op) bool { return op.Outcome == history.Failed })
	}
	return slices.ContainsFunc(asked, func(op history.Op) bool { return op.Value == end })
}

// key returns the key of an effect. For a fork that has not begun the effect, it returns the
// source's key.
func (j *journals) key(agent, id string) string {
	if e := j.effects[agent][id]; e != nil && e.key != "" {
		return e.key
	}
	if fork, ok := j.forks[agent]; ok {
		return j.key(fork.Agents[0], id)
	}
	return ""
}

// ended returns the time by which the agent is known to have the effect's result. If there is no
// such time, it returns the constant never. A fork inherits the results that its source had.
func (j *journals) ended(agent, id string) time.Duration {
	at := never
	if e := j.effects[agent][id]; e != nil {
		at = e.ended
	}
	if fork, ok := j.forks[agent]; ok && j.ended(fork.Agents[0], id) < fork.Call {
		return 0
	}
	return at
}

// checkInherited checks the key and result that a fork inherits from its source.
func (j *journals) checkInherited(e *effect) {
	fork, ok := j.forks[e.agent]
	if !ok {
		return
	}
	source := j.effects[fork.Agents[0]][e.id]
	if source == nil {
		return
	}
	_, isFork := j.forks[source.agent]
	bothKnown := e.key != "" && source.key != ""
	switch {
	case source.begun < fork.Call && bothKnown && e.key != source.key:
		j.add("agent %s began effect %q by %.3fs, but the fork has a different key: %s", source.agent, e.id, source.begun.Seconds(), describe(fork))
	case source.first > fork.Return && bothKnown && e.key == source.key && !isFork:
		j.add("agent %s began effect %q at %.3fs, but the fork has the same key: %s", source.agent, e.id, source.first.Seconds(), describe(fork))
	}
	if source.begun >= fork.Call {
		return
	}
	for _, op := range e.tries {
		if op.Key != "" && op.Call > source.ended && !slices.ContainsFunc(e.tries, func(other history.Op) bool { return other.Call < op.Call }) {
			j.add("agent %s had recorded the outcome by %.3fs: %s", source.agent, source.ended.Seconds(), describe(op))
		}
	}
	if len(e.paid) == 0 && len(e.ends) > 0 && len(source.ends) > 0 && resultOf(e.ends[0]) != resultOf(source.ends[0]) {
		j.add("the outcome differs from that of agent %s, %q: %s", source.agent, resultOf(source.ends[0]), describe(e.ends[0]))
	}
}

// checkKeys checks which effects share a key, and how often each key was used.
func (j *journals) checkKeys() {
	for _, key := range slices.Sorted(maps.Keys(j.requests)) {
		j.Checked++
		asked := j.requests[key]
		for _, op := range asked {
			if first := asked[0]; op.Effect != first.Effect || j.root(op.Agent) != j.root(first.Agent) {
				j.add("two effects have the same key: %s\n  and %s", describe(first), describe(op))
			}
		}
		if len(asked) > 1 && !strings.HasPrefix(asked[0].Effect, "retry") {
			j.add("an effect that must not be repeated was requested %d times: %s\n  and %s", len(asked), describe(asked[0]), describe(asked[1]))
		}
	}
}

// root follows the chain of forks from agent back to the original agent.
func (j *journals) root(agent string) string {
	for {
		fork, ok := j.forks[agent]
		if !ok {
			return agent
		}
		agent = fork.Agents[0]
	}
}

// checkRestores checks that each restore reports the effects that began after the restored version.
func (j *journals) checkRestores(ops []history.Op) {
	type version struct {
		agent  string
		number uint64
	}
	made := map[version]history.Op{}
	for _, op := range ops {
		if op.Outcome == history.OK && (op.Kind == history.Save || op.Kind == history.Rollback) {
			made[version{op.Agent, op.Version}] = op
		}
	}
	first := j.first()
	for _, op := range ops {
		if op.Kind != history.Restore || op.Outcome != history.OK {
			continue
		}
		from, known := made[version{op.Agent, op.Version}]
		for known && from.Kind == history.Rollback {
			from, known = made[version{op.Agent, from.Number}]
		}
		if known {
			j.checkRestore(op, from.Return, first[j.root(op.Agent)])
		}
	}
}

// first returns the time at which each effect was first attempted by an agent or any of its forks.
// The result is keyed by the original agent's name and then by effect ID.
func (j *journals) first() map[string]map[string]time.Duration {
	first := map[string]map[string]time.Duration{}
	for agent, effects := range j.effects {
		root := j.root(agent)
		if first[root] == nil {
			first[root] = map[string]time.Duration{}
		}
		for id, e := range effects {
			if at, ok := first[root][id]; !ok || e.first < at {
				first[root][id] = e.first
			}
		}
	}
	return first
}

// checkRestore checks one restore. made is a time by which the restored version certainly existed.
func (j *journals) checkRestore(op history.Op, made time.Duration, first map[string]time.Duration) {
	j.Checked++
	received := map[string]string{}
	for i := 0; i+1 < len(op.Values); i += 2 {
		received[op.Values[i]] = op.Values[i+1]
	}
	for _, e := range slices.SortedFunc(maps.Values(j.effects[op.Agent]), func(a, b *effect) int { return cmp.Compare(a.id, b.id) }) {
		if first[e.id] <= made || e.begun >= op.Call {
			continue
		}
		if is, ok := received[e.id]; !ok {
			j.add("effect %q began by %.3fs, after the version, but is not reported: %s", e.id, e.begun.Seconds(), describe(op))
		} else if is == "" && e.ended < op.Call {
			j.add("effect %q finished by %.3fs, but is reported as open: %s", e.id, e.ended.Seconds(), describe(op))
		}
	}
}
