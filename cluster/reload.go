// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"crypto/x509"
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

// reloadInterval is the interval at which the node rereads the files that may change while it runs.
const reloadInterval = 10 * time.Second

// reloader is a setting that the node rereads from files while it runs.
type reloader interface {
	// reload applies the current content of the files. After an error, the setting is unchanged.
	reload(ctx context.Context) (changed bool, err error)
	// logReload logs the result of reload.
	logReload(changed bool, err error)
}

// runReloader reloads r periodically, and at once on a signal from trigger, until ctx ends. It logs
// a repeated error only once, unless the reload was triggered.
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

// isPipe reports whether any of the paths is a named pipe, such as a shell's <(command). A pipe
// delivers its content once, and a second read could block forever.
func isPipe(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := disk.OS.Stat(path)
		return err == nil && info.Mode()&os.ModeNamedPipe != 0
	})
}

// Reload rereads the TLS certificate for clients, the cluster secret and the encryption key, and
// logs the results.
func (n *Node) Reload() {
	n.log.Info("reloading the client port's certificate, the cluster secret and the encryption key; other flags need a restart")
	if n.certificate != nil {
		n.certificate.logReload(n.certificate.reloadFiles())
	}
	if n.encryption != nil {
		n.encryption.requestReload()
	}
	n.recheckBackupKey()
	select {
	case n.secret.reloadNow <- struct{}{}:
	default: // a reload is already pending
	}
}

// Certificate returns the TLS certificate that new clients receive, or nil if the node has none. The
// caller must not modify it.
func (n *Node) Certificate() *x509.Certificate {
	if n.certificate == nil {
		return nil
	}
	return n.certificate.Leaf()
}

// certificate is the TLS certificate for clients. It reloads its files while the node runs.
type certificate struct {
	*listener.Certificate
	certFile, keyFile, caFile string
	log                       *slog.Logger
}

// clientTLS loads the certificate and returns the server options that enable TLS on the client
// port. It returns nil if no certificate is configured.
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

// reload implements reloader.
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

// logReload implements reloader.
func (c *certificate) logReload(changed bool, err error) {
	switch {
	case err != nil:
		c.log.Warn("failed to reload the client port's certificate; keeping the current certificate",
			"certificate", c.certFile, "key", c.keyFile, "client_ca", c.caFile, "error", err)
	case changed:
		c.log.Info("new clients get the new certificate", "certificate", c.certFile, "ends", c.lifetime().Ends, "client_ca", c.caFile)
	}
}

func (c *certificate) lifetime() condition.Lifetime {
	leaf := c.Leaf()
	return condition.Lifetime{Begins: leaf.NotBefore, Ends: leaf.NotAfter}
}
