// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"

	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
)

// checkPorts returns the errors that listen would return, without listening.
func (c Config) checkPorts(ctx context.Context) (faults []error) {
	type port struct{ what, flag, addr string }
	ports := []port{
		{"client", "--client-addr", c.ClientAddr},
		{"peer", "--peer-addr", c.PeerAddr},
		{"gossip", "--gossip-addr", c.GossipAddr},
		{"http", "--http-addr", c.HTTPAddr},
	}
	ports = slices.DeleteFunc(ports, func(p port) bool { return checkAddr(p.addr, true) != nil }) // Validate told
	for i, p := range ports {
		if j := slices.IndexFunc(ports[:i], func(q port) bool { return overlap(p.addr, q.addr) }); j >= 0 {
			faults = append(faults, fmt.Errorf("%s address %s: its port is that of the %s address; choose another with %s", p.what, p.addr, ports[j].what, p.flag))
			continue
		}
		err := listener.TryBind(ctx, p.addr)
		if errors.Is(err, syscall.EADDRINUSE) && c.DataDir != "" && membership.InUse(c.DataDir) {
			continue
		}
		if err != nil {
			faults = append(faults, listener.BindError(p.what, p.flag, err))
		}
	}
	return faults
}

// overlap reports whether two sockets cannot listen at a and b.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	number, _ := strconv.Atoi(portA)
	other, _ := strconv.Atoi(portB)
	return number != 0 && number == other && (hostA == hostB || listener.IsUnspecified(a) || listener.IsUnspecified(b))
}
