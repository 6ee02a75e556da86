// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/leader/alert"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Defaults of [Config].
const (
	DefaultClientAddr = "127.0.0.1:7420"
	DefaultPeerAddr   = "127.0.0.1:7421"
	DefaultGossipAddr = "127.0.0.1:7422"
	DefaultHTTPAddr   = "127.0.0.1:7480"
	// DefaultVoters is the default target number of voters.
	DefaultVoters = 3
)

// Config configures a [Node]. A zero field selects the default that its comment names.
type Config struct {
	// DataDir is the directory for all of the node's data. Required. It is created with mode 0700
	// if it does not exist, and belongs to one node permanently.
	DataDir string
	// Name is the operator's name for the node: 1 to 48 characters from a-z, 0-9 and '-'. Required.
	Name string
	// ClientAddr, PeerAddr, GossipAddr and HTTPAddr are the listen addresses, as host:port. Port 0
	// picks a free port.
	ClientAddr, PeerAddr, GossipAddr, HTTPAddr string
	// AdvertiseHost is the host at which other machines reach the node. Required if the peer
	// address is unspecified (0.0.0.0 or ::).
	AdvertiseHost string
	// SecretFile is the file that holds the cluster secret. Required, except for a single-node
	// cluster on loopback, which generates a secret in DataDir.
	SecretFile string
	// BootstrapExpect is the number of nodes that bootstrap the cluster together: this node and the
	// nodes in Join. If it is 0, the node joins an existing cluster.
	BootstrapExpect int
	// AwaitArchive makes a new cluster refuse clients until an archive has been restored into it.
	// It has no effect on a cluster that has been used.
	AwaitArchive bool
	// Join lists the peer addresses of other nodes, as host:port.
	Join []string
	// Voters is the target number of voters. The leader promotes standbys until it is reached.
	// Default: the larger of 3 and BootstrapExpect.
	Voters int
	// Zone names the node's failure domain: at most 63 letters, digits, '-', '_' and '.'. If all nodes
	// have a zone, the leader spreads the voters over the zones. Default: no zone.
	Zone string
	// NeverVote keeps the node a standby. It excludes BootstrapExpect.
	NeverVote bool
	// LogStore is "wal" (default) or "boltdb".
	LogStore string
	// MinFreeDisk is the free space, in bytes, below which the node counts as full. Default: the
	// larger of 5% of the file system and 2 GiB, but at most a quarter of the file system. A negative
	// value disables the check.
	MinFreeDisk int64
	// HoldUpgrade keeps an upgraded cluster at its old feature level until this node has run for
	// the given duration, which may be [HoldUntilFinished]. During the hold, nodes can roll back to
	// the earlier version. Default: no hold.
	HoldUpgrade time.Duration
	// TLSCert and TLSKey are PEM files for the client port. Without them, a client address other
	// than loopback requires Insecure.
	TLSCert, TLSKey string
	// TLSClientCA is a PEM file with the CAs of the certificates that clients may use to
	// authenticate. TLSClientRequired rejects clients without a certificate.
	TLSClientCA       string
	TLSClientRequired bool
	// Insecure allows the node to serve other machines without TLS and without access control.
	Insecure bool
	// Private treats the other users of this machine like other machines: the node requires access
	// control even on loopback, and serves its status, probes and metrics only to authenticated
	// callers.
	Private bool
	// AdminTokenFile is the file that holds the first administrator's token. A cluster that is
	// bootstrapped with it has access control from the start. Without it, nodes that other machines
	// can reach generate a token.
	AdminTokenFile string
	// OpenProbes serves probes and metrics without authentication. These responses omit failure
	// reasons and the names of namespaces, agents, queues and topics.
	OpenProbes bool
	// HTTPHosts lists host names of the node in addition to its IP addresses, localhost and
	// AdvertiseHost. A probe or scrape that uses another name gets no failure reasons and no agent
	// names, unless it presents a token.
	HTTPHosts []string
	// EncryptionKeyFile is the file that holds the key for encrypting the node's state and log.
	// Alternatively, EncryptionKeyCommand is a command that prints the key. If neither is set, the
	// files are not encrypted.
	EncryptionKeyFile, EncryptionKeyCommand string
	// Backup configures scheduled backups.
	Backup Backup
	// Resources limits the caches and the rates of background copies.
	Resources Resources
	// WebhookFile is the file that holds the URL to which the node posts signals while it leads.
	// Default: no webhook.
	WebhookFile string
	// Traces receives the node's spans for traced calls. Default: no tracing.
	Traces trace.TracerProvider
	// Logger receives the node's log. Default: the log is discarded.
	Logger *slog.Logger
	// Version is the program's version, shown to operators.
	Version string
	// Tuning changes timing for tests.
	Tuning Tuning
}

// withDefaults returns c with the defaults filled in.
func (c Config) withDefaults() Config {
	set := func(s *string, value string) {
		if *s == "" {
			*s = value
		}
	}
	set(&c.ClientAddr, DefaultClientAddr)
	set(&c.PeerAddr, DefaultPeerAddr)
	set(&c.GossipAddr, DefaultGossipAddr)
	set(&c.HTTPAddr, DefaultHTTPAddr)
	set(&c.LogStore, "wal")
	c.Resources = c.Resources.withDefaults()
	if c.Voters == 0 {
		c.Voters = max(DefaultVoters, c.BootstrapExpect)
	}
	if c.Tuning.Ports == nil {
		c.Tuning.Ports = new(net.ListenConfig)
	}
	if c.Tuning.Resolver == nil {
		c.Tuning.Resolver = net.DefaultResolver
	}
	if c.Tuning.Wall == nil {
		c.Tuning.Wall = systemClock{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns all errors in c, joined, or nil.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	addErr := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DataDir == "" {
		addErr("data directory: not set; set it with --data-dir")
	}
	if err := datadir.CheckNodeName(c.Name); err != nil {
		errs = append(errs, err)
	}
	for name, addr := range map[string]string{
		"client address": c.ClientAddr, "peer address": c.PeerAddr, "gossip address": c.GossipAddr, "http address": c.HTTPAddr,
	} {
		if err := checkAddr(addr, true); err != nil {
			addErr("%s %q: %w", name, addr, err)
		}
	}
	for _, addr := range c.Join {
		if err := checkAddr(addr, false); err != nil {
			addErr("join address %q: %w", addr, err)
		}
	}
	if c.AdvertiseHost == "" && listener.IsUnspecified(c.PeerAddr) {
		addErr("peer address %q: other nodes cannot dial this address; set --advertise-host to a host that they can reach", c.PeerAddr)
	}
	if c.AdvertiseHost != "" && listener.IsUnspecified(net.JoinHostPort(c.AdvertiseHost, "1")) {
		addErr("advertise host %q: other nodes cannot dial this address", c.AdvertiseHost)
	}
	if c.LogStore != "wal" && c.LogStore != "boltdb" {
		addErr("log store %q: must be wal or boltdb", c.LogStore)
	}
	if c.EncryptionKeyFile != "" && c.EncryptionKeyCommand != "" {
		addErr("encryption key: --encryption-key-file and --encryption-key-command are mutually exclusive")
	}
	if c.LogStore == "boltdb" && c.encryptionKey().IsSet() {
		addErr("log store boltdb: does not support encryption; start the node with an empty data directory and the log store wal, so that it rejoins as a new member")
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > maxVoters || c.Voters < 1 || c.Voters > maxVoters {
		addErr("bootstrap expect %d, voters %d: must be between 0 and %d", c.BootstrapExpect, c.Voters, maxVoters)
	}
	if c.BootstrapExpect == 0 && len(c.Join) == 0 {
		addErr("--bootstrap-expect or --join is required: use --bootstrap-expect to bootstrap a cluster (1 for a single node), or --join to join one")
	}
	if c.Tuning.TestClock && (!c.isStandalone() || !listener.IsLoopback(c.ClientAddr) || !listener.IsLoopback(c.HTTPAddr)) {
		addErr("test clock: requires a single node whose addresses are all on loopback; use \"hawser dev --test-clock\"")
	}
	if err := c.Backup.Validate(); err != nil {
		errs = append(errs, err)
	}
	if err := alert.CheckWebhook(c.WebhookFile); err != nil {
		errs = append(errs, err)
	}
	errs = slices.Concat(errs, c.Resources.validate(), c.checkPlacement(), c.checkSecurity())
	if err := c.checkHTTPConnections(); err != nil {
		errs = append(errs, err)
	}
	slices.SortFunc(errs, func(a, b error) int { return compareText(a, b) })
	return errors.Join(errs...)
}

const maxVoters = 7

// minHTTPConnections leaves connections for probes and short requests.
const minHTTPConnections = 16

func (c Config) checkHTTPConnections() error {
	n, files := c.Tuning.HTTPConnections, fdlimit.Limit()
	switch {
	case n != 0 && n < minHTTPConnections:
		return fmt.Errorf("--http-connections %d: must be at least %d", n, minHTTPConnections)
	case n > fdlimit.MaxHTTP(files):
		return fmt.Errorf("--http-connections %d: the limit of %d open files allows only %d; raise that limit (LimitNOFILE, ulimit -n)", n, files, fdlimit.MaxHTTP(files))
	}
	return nil
}

func (c Config) checkSecurity() (errs []error) {
	if c.SecretFile == "" && !c.isStandalone() {
		errs = append(errs, errors.New("cluster secret: --cluster-secret-file is required if there are other nodes, or if the peer or gossip address is not loopback; create a secret with \"hawser secret generate\""))
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		errs = append(errs, errors.New("client TLS: the certificate and the key must be set together; if one file contains both, pass it to both flags"))
	}
	if c.TLSClientCA != "" && c.TLSCert == "" {
		errs = append(errs, errors.New("client TLS: --tls-client-ca requires --tls-cert and --tls-key"))
	}
	if c.TLSClientRequired && c.TLSClientCA == "" {
		errs = append(errs, errors.New("client TLS: --tls-client-required requires --tls-client-ca"))
	}
	if !listener.IsLoopback(c.ClientAddr) && c.TLSCert == "" && !c.Insecure {
		errs = append(errs, fmt.Errorf("client address %q: is not loopback, so TLS is required: create certificates with \"hawser cert create-ca\" and %s, and pass them with --tls-cert and --tls-key (or use --insecure, which sends states unencrypted and gives everyone full access)", c.ClientAddr,
			hawser.Suggest("hawser cert create-node", []string{cmp.Or(c.Name, "NAME")}, "--host", "HOST").InText()))
	}
	return errs
}

// isStandalone reports whether the node is a single-node cluster on loopback, which needs no shared
// secret.
func (c Config) isStandalone() bool {
	return c.BootstrapExpect <= 1 && len(c.Join) == 0 && listener.IsLoopback(c.PeerAddr) && listener.IsLoopback(c.GossipAddr)
}

func compareText(a, b error) int {
	switch {
	case a.Error() < b.Error():
		return -1
	case a.Error() > b.Error():
		return 1
	}
	return 0
}

func checkAddr(addr string, zeroPort bool) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return errors.New("must be host:port")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 && !zeroPort {
		return errors.New("the port must be a number from 1 to 65535")
	}
	if !zeroPort && (host == "" || listener.IsUnspecified(addr)) {
		return errors.New("the host cannot be dialed")
	}
	return nil
}

// advertised returns the address that other machines use to reach a listener. The parameter bound
// is the listener's local address.
func (c Config) advertised(bound net.Addr) string {
	host, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return bound.String()
	}
	if c.AdvertiseHost != "" {
		host = c.AdvertiseHost
	}
	return net.JoinHostPort(host, port)
}

// gossipAdvertise returns the gossip address to announce, or "" to announce the bound address. Port
// 0 means the bound port.
func (c Config) gossipAdvertise() string {
	if c.AdvertiseHost == "" {
		return ""
	}
	_, port, err := net.SplitHostPort(c.GossipAddr)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(c.AdvertiseHost, port)
}

// Tuning holds settings for tests and benchmarks. A zero field selects the default of the component
// that uses it.
type Tuning struct {
	Raft      consensus.Timeouts
	Retention consensus.Retention
	// Stabilise is the time for which a member must be dead, or caught up, before the leader
	// replaces or promotes it.
	Stabilise time.Duration
	// BallastBytes is the size of the ballast file. A negative value disables the file.
	BallastBytes int64
	// CacheBytes and MemTableBytes are the sizes of the storage engine's cache and memtable. They
	// replace the sizes that Resources.CacheSize implies.
	CacheBytes, MemTableBytes int64
	// FetchBytesPerSecond replaces Resources.CatchUpRate, and may be below its minimum.
	FetchBytesPerSecond int64
	// ScrubDelay is the time from a save to its verification.
	ScrubDelay time.Duration
	// HTTPConnections limits the connections of the HTTP port. If it is 0, the limit is derived
	// from the limit on open files.
	HTTPConnections int
	// Network, if not nil, replaces the real network.
	Network Network
	// Ports opens the node's sockets. If it is nil, the node opens real sockets.
	Ports gossip.Ports
	// Resolver resolves the nodes' host names. If it is nil, the node uses the system's resolver.
	Resolver gossip.Resolver
	// Wall is the wall clock from which the voters derive the cluster's time. If it is nil, the
	// node uses the system clock.
	Wall interface{ Now() time.Time }
	// FS is the file system of the data directory. If it is nil, the node uses the real file
	// system.
	FS disk.FS
	// OnApply, if not nil, points to a function that is called with each committed Raft entry that holds
	// commands, before the node applies the entry. It must not block or retain data. The pointer keeps
	// Tuning comparable.
	OnApply *func(index, term uint64, data []byte)
	// RelativeDataDir keeps a relative DataDir relative, so that the node follows its working
	// directory when that is moved. The process must not change its working directory.
	RelativeDataDir bool
	// Alone declares that no other node will join. The node then saves idle CPU time: it gossips
	// and checks its leader less often, and expires leases up to 0.1 s later.
	Alone bool
	// TestClock lets an administrator move the cluster's time forward. It replaces Wall, and
	// requires a single node on loopback whose data directory has never been used without it.
	TestClock bool
}

// systemClock is the default of Tuning.Wall.
type systemClock struct{}

// Now returns time.Now.
func (systemClock) Now() time.Time { return time.Now() }

// Network replaces a node's network in tests. Its methods must be safe for concurrent use.
type Network interface {
	// DialContext opens a connection to another node, as net.Dialer does.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	// Delivers reports whether packets from this node reach address. If it returns false, the
	// packets are dropped.
	Delivers(address string) bool
	// Listener wraps l, the listener of the client port or the HTTP port.
	Listener(l net.Listener) net.Listener
}
