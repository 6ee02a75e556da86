// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// This file has the preparations and the checks of the chores.

// backUp saves an archive, and makes its version the early one.
func (w *workingAgent) backUp() {
	w.must("snapshot save ARCHIVE --prefix PREFIX")
	w.early = w.version(cmdtest.Decode[struct{ Version uint64 }](w.t, w.command("snapshot state show ARCHIVE NAME -o json").Stdout).Version)
}

// createCut creates a cut, and makes its version the early one.
func (w *workingAgent) createCut() {
	w.must("cut create PREFIX NAME")
	cut := cmdtest.Decode[struct{ Agents []struct{ Version uint64 } }](w.t, w.command("cut show PREFIX -o json").Stdout)
	w.early = w.version(cut.Agents[0].Version)
}

// replace deletes the agent, and creates another one with its name.
func (w *workingAgent) replace() {
	w.must("agent delete --prefix PREFIX --yes --force")
	_, err := w.conn.Send(w.t.Context(), w.name, nil, client.CreateRecipient())
	cmdtest.NoError(w.t, err)
}

// startTwin starts a second process. Beside a running agent, it waits for the claim.
func (w *workingAgent) startTwin() {
	w.startOwner("twin")
	cmdtest.Await(w.t, "the twin waits", func() bool {
		h, err := w.conn.Agent(w.name).Owner(w.t.Context())
		return w.owner.isServed || (err == nil && h.Waiting > 0)
	})
}

func (w *workingAgent) quarantine() {
	w.must("agent quarantine NAME --reason trial")
	w.isIdle = w.owner.isServed
}

// keepsWorking waits until the agent has saved again.
func (w *workingAgent) keepsWorking() {
	head := w.show().Head
	cmdtest.Await(w.t, "the agent saves", func() bool { return w.show().Head > head })
}

// continuesFromInput first sends a message, because a save removes the wake time of a served agent.
func (w *workingAgent) continuesFromInput() {
	_, err := w.conn.Send(w.t.Context(), w.name, nil)
	cmdtest.NoError(w.t, err)
	w.continuesFrom(input)
}

func (w *workingAgent) continuesFromEarly() { w.continuesFrom(w.count(w.name, w.early.Number)) }

// continuesFromEarlyIfServed checks a rollback without --force, which may succeed only between served steps.
func (w *workingAgent) continuesFromEarlyIfServed() {
	if !w.owner.isServed {
		w.t.Error("the command succeeded, although a process owns the agent")
	}
	w.continuesFromEarly()
}

// continuesFrom requires that the command has saved the state n, and that the next step has used it.
func (w *workingAgent) continuesFrom(n int) {
	cmdtest.Await(w.t, "the agent has taken a step", func() bool { return w.count(w.name, 0) != n })
	var counts []int
	for number := w.before.Number + 1; number <= w.version(0).Number; number++ {
		counts = append(counts, w.count(w.name, number))
	}
	for i := 1; i < len(counts); i++ {
		if counts[i-1] == n && counts[i] == n+1 {
			return
		}
	}
	w.t.Errorf("the later states are %v, want %d and then %d", counts, n, n+1)
}

func (w *workingAgent) lacksEarly() {
	_, err := w.conn.Agent(w.name).Restore(w.t.Context(), client.AtVersion(w.early.Number))
	if !errors.Is(err, hawser.ErrNotFound) && !errors.Is(err, hawser.ErrVersionGone) {
		w.t.Errorf("a restore of the early version returns %v, want that it is gone", err)
	}
}

func (w *workingAgent) hasCopy() {
	if got, want := w.count("copies/"+w.name, 0), w.count(w.name, w.early.Number); got != want {
		w.t.Errorf("the copy has the state %d, want %d", got, want)
	}
}

func (w *workingAgent) movesToTwin() {
	cmdtest.Await(w.t, "the twin saves", func() bool { return w.version(0).Instance == "twin" })
}

func (w *workingAgent) emptiesInbox() {
	cmdtest.Await(w.t, "the agent consumes the message", func() bool { return w.command("message list NAME -o json").Stdout == "[]\n" })
}

// stops requires that no step begins under a later claim. It ends the current claim, as the help advises.
func (w *workingAgent) stops() {
	epoch := w.show().Epoch
	if !w.owner.isServed {
		w.must("agent unclaim NAME --reason trial")
	}
	cmdtest.Await(w.t, "the owner has met the quarantine", func() bool {
		select {
		case <-w.ended:
			return true
		default:
			wasPostponed := w.owner.isServed && w.show().Epoch > epoch+1
			return wasPostponed || w.version(0).Epoch > epoch
		}
	})
	if head := w.version(0); head.Epoch > epoch {
		w.t.Errorf("the agent has saved version %d under a later claim, want no step", head.Number)
	}
}

// startsAgain requires that the agent works, also under a new claim.
func (w *workingAgent) startsAgain() {
	if !w.owner.isServed {
		w.must("agent unclaim NAME --reason trial")
	}
	cmdtest.Await(w.t, "the agent saves under a later claim", func() bool { return w.version(0).Epoch > w.before.Epoch })
}
