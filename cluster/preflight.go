// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Check returns every problem that would stop a node from starting or serving with c, as far as
// Check can detect it without starting the node. It examines c, the files and addresses that c
// names, the data directory and the disk. Check changes nothing and does not listen, so the node
// may be running. In that case Check assumes that ports in use are the node's own.
func (c Config) Check(ctx context.Context) []error {
	var errs []error
	if joined, ok := c.Validate().(interface{ Unwrap() []error }); ok {
		errs = joined.Unwrap()
	}
	c = c.withDefaults()
	add := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	mayBootstrap, canOpen := true, c.DataDir != ""
	if c.DataDir != "" && datadir.CheckNodeName(c.Name) == nil {
		state, existingDir, err := datadir.Inspect(c.DataDir, c.Name, c.requiredFiles()...)
		mayBootstrap, canOpen = err == nil && state.ClusterID.IsZero(), err == nil
		add(err)
		if existingDir != "" {
			add(c.checkSpace(existingDir))
		}
		if err == nil {
			add(consensus.CheckQuarantine(disk.OS, c.DataDir))
			add(c.checkEncryption(ctx, state))
		}
	}
	if c.SecretFile != "" || canOpen && c.isStandalone() { // in the other cases, an earlier check has already reported the missing secret or the bad directory
		add(c.checkSecret())
	}
	if c.TLSCert != "" && c.TLSKey != "" {
		add(c.checkCertificate(time.Now()))
	}
	if c.TLSClientCA != "" {
		_, err := tlsutil.Pool(c.TLSClientCA)
		add(err)
	}
	add(c.Backup.check(ctx))
	errs = append(errs, c.checkPorts(ctx)...)
	if mayBootstrap {
		add(c.checkInitialPeers(ctx))
		add(c.checkAdminToken())
	}
	return errs
}

// checkSpace checks the free space on the disk that holds existingDir.
func (c Config) checkSpace(existingDir string) error {
	free, total, err := disk.Space(disk.OS, existingDir)
	if err != nil {
		return fmt.Errorf("check free disk space: %w", err)
	}
	if minFree := newDiskMonitor(c.MinFreeDisk).minFree(total); free < minFree {
		return fmt.Errorf("data directory %s: %d MiB are free, less than the minimum of %d MiB; free up space, or lower --min-free-disk", c.DataDir, free>>20, minFree>>20)
	}
	return nil
}

// requiredFiles returns the files that must exist once a node has stored Raft state.
func (c Config) requiredFiles() []string {
	logFiles := "wal"
	if c.LogStore == "boltdb" {
		logFiles = "log.db"
	}
	return []string{"state", "stable.db", logFiles}
}

// checkAdminToken verifies that the administrator's token for a new cluster can be read.
func (c Config) checkAdminToken() error {
	if c.AdminTokenFile == "" || c.BootstrapExpect == 0 {
		return nil
	}
	_, err := readAdminToken(disk.OS, c.AdminTokenFile)
	return err
}

func (c Config) checkSecret() error {
	_, err := peer.ReadSecret(cmp.Or(c.SecretFile, filepath.Join(c.DataDir, "secret")))
	if c.SecretFile == "" && errors.Is(err, fs.ErrNotExist) {
		return nil // the node generates the secret when it starts
	}
	return err
}

func (c Config) checkCertificate(now time.Time) error {
	pair, err := tlsutil.KeyPair(c.TLSCert, c.TLSKey)
	switch {
	case err != nil:
		return err
	case now.After(pair.Leaf.NotAfter):
		return fmt.Errorf("certificate %s: expired at %s, so clients reject it; renew the certificate", c.TLSCert, pair.Leaf.NotAfter.Format(time.RFC3339))
	case now.Before(pair.Leaf.NotBefore):
		return fmt.Errorf("certificate %s: not valid before %s, so clients reject it until then; check this machine's clock", c.TLSCert, pair.Leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// certificateWarnings returns a warning if the certificate lacks the advertised host. Clients that verify
// another name still work.
func (c Config) certificateWarnings() []string {
	if c.TLSCert == "" || c.TLSKey == "" || c.AdvertiseHost == "" {
		return nil
	}
	pair, err := tlsutil.KeyPair(c.TLSCert, c.TLSKey)
	if err != nil || pair.Leaf.VerifyHostname(c.AdvertiseHost) == nil { // Check reports an unreadable certificate
		return nil
	}
	return []string{fmt.Sprintf("the certificate %s is not valid for --advertise-host %s, so clients that connect to that name reject it; "+
		"add the name to the certificate", c.TLSCert, c.AdvertiseHost)}
}

// checkInitialPeers checks --bootstrap-expect against the addresses in --join.
func (c Config) checkInitialPeers(ctx context.Context) error {
	bound, err := net.ResolveTCPAddr("tcp", c.PeerAddr)
	if c.BootstrapExpect <= 0 || err != nil || bound.Port == 0 || c.AdvertiseHost == "" && listener.IsUnspecified(c.PeerAddr) {
		return nil //nolint:nilerr // another check reports this error, or only a running node can resolve it
	}
	own, err := c.advertisedPeer(ctx, bound, false)
	if err != nil {
		return fmt.Errorf("join addresses: %w", err)
	}
	_, err = membership.NewInitialPeers(c.BootstrapExpect, own, c.Join)
	return err
}

// checkPorts returns the errors that [listener.Open] would return, without listening.
func (c Config) checkPorts(ctx context.Context) (errs []error) {
	type port struct{ what, flag, addr string }
	ports := []port{
		{"client", "--client-addr", c.ClientAddr},
		{"peer", "--peer-addr", c.PeerAddr},
		{"gossip", "--gossip-addr", c.GossipAddr},
		{"http", "--http-addr", c.HTTPAddr},
	}
	ports = slices.DeleteFunc(ports, func(p port) bool { return checkAddr(p.addr, true) != nil }) // Validate reports the invalid addresses
	for i, p := range ports {
		if j := slices.IndexFunc(ports[:i], func(q port) bool { return overlap(p.addr, q.addr) }); j >= 0 {
			errs = append(errs, fmt.Errorf("%s address %s: uses the same port as the %s address; choose another with %s", p.what, p.addr, ports[j].what, p.flag))
			continue
		}
		err := listener.TryBind(ctx, p.addr)
		if errors.Is(err, syscall.EADDRINUSE) && c.DataDir != "" && datadir.InUse(c.DataDir) {
			continue
		}
		if err != nil {
			errs = append(errs, listener.BindError(p.what, p.flag, err))
		}
	}
	return errs
}

// overlap reports whether the listen addresses a and b conflict.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	number, _ := strconv.Atoi(portA)
	other, _ := strconv.Atoi(portB)
	return number != 0 && number == other && (hostA == hostB || listener.IsUnspecified(a) || listener.IsUnspecified(b))
}
