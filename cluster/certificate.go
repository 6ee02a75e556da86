// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/listener"
)

// certificate is the TLS certificate for clients. It reloads its files while the node runs.
type certificate struct {
	*listener.Certificate
	certFile, keyFile, caFile string
	log                       *slog.Logger
}

// clientTLS returns the options that make the client port speak TLS, none
// where it is plain.
func (n *Node) clientTLS() ([]grpc.ServerOption, error) {
	if n.cfg.TLSCert == "" {
		return nil, nil
	}
	loaded, err := listener.LoadCertificate(n.cfg.TLSCert, n.cfg.TLSKey, n.cfg.TLSClientCA)
	if err != nil {
		return nil, fmt.Errorf("client TLS: %w", err)
	}
	n.certificate = &certificate{Certificate: loaded, certFile: n.cfg.TLSCert, keyFile: n.cfg.TLSKey, caFile: n.cfg.TLSClientCA, log: n.part("clients")}
	return []grpc.ServerOption{grpc.Creds(loaded.GRPCCredentials(n.cfg.TLSClientRequired))}, nil
}

// renew implements renewable.
func (c *certificate) renew(context.Context) (changed bool, err error) { return c.readAgain() }

// readAgain reloads the files, unless one of them is a pipe. It then closes the connections whose
// client certificates are no longer valid.
func (c *certificate) readAgain() (changed bool, err error) {
	if !isPiped(c.certFile, c.keyFile) && (c.caFile == "" || !isPiped(c.caFile)) {
		changed, err = c.Reload()
	}
	c.CloseInvalid()
	return changed, err
}

// tell implements renewable.
func (c *certificate) tell(changed bool, err error) {
	switch {
	case err != nil:
		c.log.Warn("the certificate for clients cannot be read again, and stays as it was",
			"certificate", c.certFile, "key", c.keyFile, "client_ca", c.caFile, "error", err)
	case changed:
		c.log.Info("new clients get the new certificate", "certificate", c.certFile, "ends", c.lifetime().Ends, "client_ca", c.caFile)
	}
}

func (c *certificate) lifetime() condition.Lifetime {
	leaf := c.Leaf()
	return condition.Lifetime{Begins: leaf.NotBefore, Ends: leaf.NotAfter}
}
