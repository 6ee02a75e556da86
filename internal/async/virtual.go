// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

// VirtualTime is true in a simulation, which sets it before it starts a client.
var VirtualTime bool
