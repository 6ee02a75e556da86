// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package model contains only the model tests of the Go client:
//   - TestRun_Model runs generated groups of agents on real nodes, and kills and freezes their
//     processes.
//   - TestParticipate_Model mixes an owner's saves with transactions.
//   - TestRollout_Model starts and stops two builds of an agent between transactions.
//   - TestDeltas_Model runs long conversations through transactions, rollbacks and restores.
//   - TestPrograms_Model runs generated programs with mistakes and outages under Run, RunPool and
//     Serve, in virtual time.
//
// Half of the runs begin in an aged cluster, as the seed decides.
//
// To run them for longer and with other programs:
//
//	TEST_SEED=7 go test ./client/internal/model -v -timeout 0 -model.time 1h -model.programs 1000
package model
