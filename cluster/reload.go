// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// renewEvery is how often the files are looked at that may change while a node runs.
const renewEvery = 10 * time.Second

// renewable is something that a node reads from such files.
type renewable interface {
	// renew takes up files that have changed. After an error nothing is changed.
	renew(ctx context.Context) (changed bool, err error)
	// tell logs what renew has returned.
	tell(changed bool, err error)
}

// follow renews r until ctx ends, and at once when it is told to. It logs an error once.
func follow(ctx context.Context, r renewable, told <-chan struct{}) {
	ticker := time.NewTicker(renewEvery)
	defer ticker.Stop()
	said := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-told:
			said = ""
		}
		changed, err := r.renew(ctx)
		if err == nil {
			said = ""
		} else if said != err.Error() {
			said = err.Error()
		} else {
			continue
		}
		r.tell(changed, err)
	}
}

// isPiped reports whether one of the paths is a pipe, as <(command) of a shell is: it has its
// content once, and to read it again could take for ever.
func isPiped(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := disk.OS.Stat(path)
		return err == nil && info.Mode()&os.ModeNamedPipe != 0
	})
}

// Reload reads again what may change while the node runs, the certificate for clients, the
// cluster secret and the encryption key, and logs what it has found.
func (n *Node) Reload() {
	n.log.Info("told to reload: the certificate for clients, the cluster secret and the encryption key are read again; other flags need a restart")
	if n.certificate != nil {
		n.certificate.tell(n.certificate.readAgain())
	}
	if n.encryption != nil {
		n.encryption.reload()
	}
	select {
	case n.secret.told <- struct{}{}:
	default: // it is about to be read
	}
}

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
