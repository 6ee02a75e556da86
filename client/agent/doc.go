// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package agent makes an ordinary Go agent survive failures. It runs the agent's steps in one
// process at a time and saves the state that they produce. When that process dies, hangs or is cut
// off, another process resumes from the saved state.
//
//	type state struct{ Pages []string }
//
//	err := agent.Run(ctx, c, agent.Config[state]{Name: "crew/reader"},
//		func(ctx context.Context, t *agent.Turn[state]) error {
//			if len(t.State.Pages) == 3 {
//				return agent.Done
//			}
//			page, err := t.Effect(ctx, fmt.Sprint("page-", len(t.State.Pages)), hawser.OnUnknownRetry, fetch)
//			if err != nil {
//				return err
//			}
//			t.State.Pages = append(t.State.Pages, string(page))
//			return nil
//		})
//
// # One at a time
//
// Any number of processes can call [Run] for one agent. One process owns the agent. The other
// processes wait and keep their copy of the state current. When the owner exits, the next process
// restores the last saved state and resumes. If the owner disappears without releasing its claim,
// the takeover waits for the claim's TTL.
//
// When a process is no longer sure that it owns the agent, Run cancels the context of its step
// before the cluster can give the agent to another process. The old owner then waits as a standby,
// and the cluster refuses its later writes.
//
// # Many agents
//
// [RunPool] keeps all agents under a prefix running, and spreads them over processes. [Serve] runs
// an agent only when it has a message or reaches its wake time, so idle agents cost nothing.
//
// # What is done again
//
// If the process dies before the next save, the step runs again from the last saved state. So make
// each action on another system an effect ([Turn.Effect]): Hawser records the result and does not
// ask for it twice. Messages that a step receives or sends are committed with the next save
// ([Turn.Message], [Turn.Send]). A transaction that arrives while a step waits saves none of that
// step's changes ([Participant]).
//
// A step's own transaction commits once: a repeat that requests it again gets the first commit
// ([client.Client.Transact]). If a step changes a field that a transaction has changed during its wait,
// the step is not saved, and runs again ([Turn.Wait]).
//
// # Restoring
//
// Run restores the newest version. If that version is damaged or fails the agent's own check, Run
// rolls the agent back to the newest valid version, which adds a new version and records an event.
// The skipped versions stay in the history, and the newest of them is pinned.
//
// An intact version that does not decode, or whose schema no migration converts, belongs to another
// build. Run then fails with a *SchemaError and writes nothing. With the codec [JSON], each save
// keeps the stored fields that the state's type lacks. Remove a field with a [Migration].
package agent
