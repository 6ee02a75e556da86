// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backup writes archives of the whole cluster by schedule, and removes old ones.
//
// Every node has a [Schedule] and looks at the place of the archives now and then. The first in
// turn writes when the newest archive is old enough. Each further node waits longer, so it writes
// only if those before it do not: they are gone, or cannot write. What is in the place decides,
// not what nodes know of each other. An archive that grows keeps all others from beginning one.
//
// No archive is written while the newest one holds all data of the cluster and is good, once
// there are three.
//
// Archives are dated by the cluster's clock. An archive is too old only if the node's own clock
// agrees, few go at a time, and the newest good ones always stay. The last archive before an idle
// time stays as long as the first one after it.
//
// After each new archive, a node takes agents that were purged out of the older ones. It writes
// each anew, and others go on where it stops.
//
// A Schedule owns one goroutine.
package backup
