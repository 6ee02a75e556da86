// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package health runs on the leader and evaluates the health of agent instances, both owners and
// standbys. Their reports arrive with the heartbeats of their leases. This package does not decide
// whether a lease is alive.
//
// # Guarantees
//
//   - A renewal does not wait for its reports. They are queued, up to 4 MiB, and further ones are dropped.
//   - A new leader does not know what earlier leaders saw. Every health state is unknown until the
//     leader itself has seen a full streak of failures or a large enough sample.
//   - The leader replicates only changes in the health of owners. It replicates at most one change
//     in 5 s for each agent, unless health gets worse, and at most 4,000 changes per second in
//     total.
//   - An instance that stops reporting while its lease is alive becomes unknown after 10 s, and is
//     forgotten after a minute.
//   - The leader takes an agent from its owner only if the owner has opted in (Report.Yield), the
//     owner is unhealthy, and a healthy instance is waiting. A recent sign of life vetoes the
//     takeover: either the newest report shows no problem, or an owner that is unhealthy for lack
//     of steps has saved since its last step.
//   - The package keeps at most 64 MiB. As the number of instances grows, it first keeps fewer than
//     100 results for each, then drops the newest metrics, and finally accepts no new instances.
//
// [Forests] detects anomalies in sets of metrics. Its training data is replicated (package
// fsm/metric), and it uses at most 32 MiB of memory.
//
// No lock is held while another package is called. Package leader runs [Manager.Run], which starts one
// more goroutine to record the queued reports.
package health
