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

// reloadInterval is how often the files are looked at that may change while a node runs.
const reloadInterval = 10 * time.Second

// reloader is something that a node reads from such files.
type reloader interface {
	// reload takes up files that have changed. After an error nothing is changed.
	reload(ctx context.Context) (changed bool, err error)
	// logReload logs what renew has returned.
	logReload(changed bool, err error)
}

// runReloader renews r until ctx ends, and at once when it is told to. It logs an error once.
func runReloader(ctx context.Context, r reloader, trigger <-chan struct{}) {
	ticker := time.NewTicker(reloadInterval)
	defer ticker.Stop()
	lastErr := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-trigger:
			lastErr = ""
		}
		changed, err := r.reload(ctx)
		if err == nil {
			lastErr = ""
		} else if lastErr != err.Error() {
			lastErr = err.Error()
		} else {
			continue
		}
		r.logReload(changed, err)
	}
}

// isPipe reports whether one of the paths is a pipe, as <(command) of a shell is: it has its
// content once, and to read it again could take for ever.
func isPipe(paths ...string) bool {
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
		n.certificate.logReload(n.certificate.reloadFiles())
	}
	if n.encryption != nil {
		n.encryption.requestReload()
	}
	select {
	case n.secret.reloadNow <- struct{}{}:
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
	n.certificate = &certificate{Certificate: loaded, certFile: n.cfg.TLSCert, keyFile: n.cfg.TLSKey, caFile: n.cfg.TLSClientCA, log: n.componentLog("clients")}
	return []grpc.ServerOption{grpc.Creds(loaded.GRPCCredentials(n.cfg.TLSClientRequired))}, nil
}

// reload implements renewable.
func (c *certificate) reload(context.Context) (changed bool, err error) { return c.reloadFiles() }

// reloadFiles reloads the files, unless one of them is a pipe. It then closes the connections whose
// client certificates are no longer valid.
func (c *certificate) reloadFiles() (changed bool, err error) {
	if !isPipe(c.certFile, c.keyFile) && (c.caFile == "" || !isPipe(c.caFile)) {
		changed, err = c.Reload()
	}
	c.CloseInvalid()
	return changed, err
}

// logReload implements renewable.
func (c *certificate) logReload(changed bool, err error) {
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
