// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"golang.org/x/time/rate"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/sockowner"
)

// ownUserPorts opens TCP ports that accept only connections of this process's user and of root. UDP
// ports stay open, because a packet has no user. They carry only gossip, which needs the cluster secret.
type ownUserPorts struct {
	net.ListenConfig
	uid      int
	peer     func(*net.TCPConn) (uid int, err error)
	refusals *refusals
	log      *slog.Logger
	logging  rate.Sometimes
}

// newOwnUserPorts returns ports for a node. Call close after the node has closed.
func newOwnUserPorts(ctx context.Context, log *slog.Logger) (*ownUserPorts, error) {
	finder, err := sockowner.New(ctx)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", cmdutil.FlagOwnUser, err)
	}
	return &ownUserPorts{uid: os.Geteuid(), peer: finder.Peer, refusals: startRefusals(), log: log, logging: rate.Sometimes{Interval: time.Minute}}, nil
}

func (p *ownUserPorts) close() { p.refusals.stop() }

// Listen implements gossip.Ports.
func (p *ownUserPorts) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	l, err := p.ListenConfig.Listen(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		_ = l.Close()
		return nil, fmt.Errorf("--%s does not support the network %s", cmdutil.FlagOwnUser, network)
	}
	return ownUserListener{tcp, p}, nil
}

// reasonToRefuse returns the message for the caller on conn, or "" if the node may serve that caller.
func (p *ownUserPorts) reasonToRefuse(conn *net.TCPConn) string {
	var cause string
	switch uid, err := p.peer(conn); {
	case err != nil:
		cause = fmt.Sprintf("your user is unknown (%v)", err)
	case uid != p.uid && uid != 0:
		cause = fmt.Sprintf("you are user %d", uid)
	default:
		return ""
	}
	return fmt.Sprintf("this node serves only user %d, who started it, and root, but %s; "+
		"start your own cluster with another --base-port, or restart this one with \"hawser dev --%s\"", p.uid, cause, cmdutil.FlagAllUsers)
}

type ownUserListener struct {
	*net.TCPListener
	ports *ownUserPorts
}

// Accept implements net.Listener. The node never sees a refused connection, so those connections do
// not count towards its limits.
func (l ownUserListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return nil, err
		}
		reason := l.ports.reasonToRefuse(conn)
		if reason == "" {
			return conn, nil
		}
		l.ports.logging.Do(func() { l.ports.log.Info("refused a connection", "address", l.Addr().String(), "response", reason) })
		l.ports.refusals.add(conn, reason)
	}
}
