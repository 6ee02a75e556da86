// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package recovery recovers failed agents. It classifies a failure from evidence, applies the
// matching remedy, and checks whether the remedy helped. After several failed attempts it gives up
// permanently.
//
//	s, err := recovery.StartProcess(ctx, recovery.Process{Agent: "crew/reader", Client: c, Builds: builds})
//	...
//	err = recovery.Supervise(ctx, recovery.Config{Agent: "crew/reader", Client: c, Subject: s})
//
// The supervisor stores its decisions as versions of a second agent, whose name begins with
// [agent.RecordPrefix]. "hawser agent events" shows them.
//
// # The parts
//
// A [Subject] runs the agent: a [Child] is a process of this machine, [Kubernetes] a deployment,
// [Custom] anything else. The subject supplies [Evidence], and the store adds whether the agent
// makes progress. [Classify] turns the evidence into a [Failure], [For] chooses the [Action], and
// the subject performs the action. [Supervise] repeats this loop until the agent is done.
//
// # Goroutines
//
// Supervise runs one goroutine that polls the store and, with Kubernetes, one that watches the
// pods. It joins both before it returns. A child runs one goroutine for its process and up to three
// that watch the process. [Child.Close] joins them.
package recovery
