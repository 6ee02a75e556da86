// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

// VirtualTime indicates that time is simulated. A simulation sets it before starting any client.
var VirtualTime bool
