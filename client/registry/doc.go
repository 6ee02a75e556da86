// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package registry provides discovery for services whose instances are all active. Each instance
// publishes its address, health and load, and callers choose an instance.
//
//	go registry.Register(ctx, c, registry.Registration{Service: "search", Address: addr, Load: busy})
//
//	d, err := registry.Open(ctx, c, "search")
//	if err != nil {
//		return err
//	}
//	defer d.Close()
//	const idempotent = true
//	answer, err := registry.Do(ctx, d, policy, registry.Anyone, idempotent, ask)
//
// # How it works
//
// An instance claims the agent service/instance and saves its address there, so no other process can
// change the address. The claim shows that the instance is alive. The claim's heartbeats carry load
// and health to the cluster's leader, and write no log entry (see docs/resilience.md).
//
// A [Directory] reads the owners of the service's agents once a second. It also reads them as soon
// as an agent is claimed or released, or its health changes. An instance that exits cleanly leaves
// the directory within milliseconds, and a killed instance leaves after its TTL. An instance that
// fails its checks gets no more calls after about three seconds. Callers notice failed calls
// themselves: after the first failure, [Do] tries another instance at once.
package registry
