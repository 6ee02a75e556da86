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
	"github.com/hawserdb/hawser/cluster/leader/alert"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Defaults of [Config].
const (
	DefaultClientAddr = "127.0.0.1:7420"
	DefaultPeerAddr   = "127.0.0.1:7421"
	DefaultGossipAddr = "127.0.0.1:7422"
	DefaultHTTPAddr   = "127.0.0.1:7480"
	// DefaultVoters is how many voters a cluster aims at.
	DefaultVoters = 3
)

// Config configures a [Node]. Zero values mean the defaults named here.
type Config struct {
	// DataDir holds everything that the node keeps. Required. It is made with
	// mode 0700 if it is not there, and belongs to one node for ever.
	DataDir string
	// Name is the operator's name for the node, 1 to 48 of a-z, 0-9 and '-'.
	// Required.
	Name string
	// ClientAddr, PeerAddr, GossipAddr and HTTPAddr are where the node
	// listens, host:port. Port 0 picks a free one.
	ClientAddr, PeerAddr, GossipAddr, HTTPAddr string
	// AdvertiseHost is the host under which others reach the node. Required
	// when the peer address is unspecified (0.0.0.0 or ::).
	AdvertiseHost string
	// SecretFile holds the cluster secret. Required unless the node starts a
	// cluster of one on loopback; then one is made in DataDir.
	SecretFile string
	// BootstrapExpect is how many nodes found the cluster together: the ones
	// of Join and this one. 0: do not found one, join one.
	BootstrapExpect int
	// AwaitArchive keeps a new cluster for the archive that is to be restored into it: clients
	// are refused until then. It says nothing to a cluster that has been used.
	AwaitArchive bool
	// Join lists peer addresses of other nodes, host:port.
	Join []string
	// Voters is how many voters the cluster aims at; the leader promotes
	// standbys up to it. Default: the larger of 3 and BootstrapExpect.
	Voters int
	// LogStore is "wal" (default) or "boltdb".
	LogStore string
	// MinFreeDisk is the mark in bytes below which a node counts as full.
	// Default: the larger of 5 % of the file system and 2 GiB. Negative: none.
	MinFreeDisk int64
	// HoldUpgrade keeps the feature level of an upgraded cluster down until this node has run for so
	// long, or [HoldUntilFinished]. Meanwhile nodes can go back to the earlier version. Default: no hold.
	HoldUpgrade time.Duration
	// TLSCert and TLSKey are PEM files for the client port. Without them a
	// client address that is not loopback needs Insecure.
	TLSCert, TLSKey string
	// TLSClientCA is a PEM file with the authorities of clients' certificates, by which clients
	// may prove who they are. TLSClientRequired refuses clients without one.
	TLSClientCA       string
	TLSClientRequired bool
	// Insecure serves other machines without TLS and without access control.
	Insecure bool
	// AdminTokenFile holds the token of the first administrator: a cluster that is founded with it
	// has access control from then on. Without it, nodes that other machines reach make one.
	AdminTokenFile string
	// OpenProbes answers probes and metrics to everybody, without reasons and names of agents.
	OpenProbes bool
	// HTTPHosts are names of the node beside its IP addresses, localhost and AdvertiseHost. A probe or scrape
	// that calls the node by another name gets no reasons and no names of agents, unless it shows a token.
	HTTPHosts []string
	// EncryptionKeyFile holds the key that encrypts the node's states and log, or
	// EncryptionKeyCommand prints it. Without one they are plain.
	EncryptionKeyFile, EncryptionKeyCommand string
	// Backup has the cluster write archives of itself.
	Backup Backup
	// WebhookFile holds the URL to which the node posts signals while it leads. Default: no webhook.
	WebhookFile string
	// Traces takes what the node did for calls that are traced; default: nobody.
	Traces trace.TracerProvider
	// Logger takes the node's log; default: none.
	Logger *slog.Logger
	// Version is the program's version, shown to operators.
	Version string
	// Tuning changes timing for tests.
	Tuning Tuning
}

// withDefaults returns c with every zero value replaced.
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
	if c.Voters == 0 {
		c.Voters = max(DefaultVoters, c.BootstrapExpect)
	}
	if c.Tuning.Ports == nil {
		c.Tuning.Ports = new(net.ListenConfig)
	}
	if c.Tuning.Wall == nil {
		c.Tuning.Wall = systemClock{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns every fault of c, joined.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	addErr := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DataDir == "" {
		addErr("data directory: none given; choose one with --data-dir")
	}
	if err := membership.CheckNodeName(c.Name); err != nil {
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
		addErr("peer address %q: other nodes cannot dial it; give the host under which they reach this node with --advertise-host", c.PeerAddr)
	}
	if c.AdvertiseHost != "" && listener.IsUnspecified(net.JoinHostPort(c.AdvertiseHost, "1")) {
		addErr("advertise host %q: is not an address that others can dial", c.AdvertiseHost)
	}
	if c.LogStore != "wal" && c.LogStore != "boltdb" {
		addErr("log store %q: is neither wal nor boltdb", c.LogStore)
	}
	if c.EncryptionKeyFile != "" && c.EncryptionKeyCommand != "" {
		addErr("encryption key: --encryption-key-file and --encryption-key-command exclude each other")
	}
	if c.LogStore == "boltdb" && c.encryptionKey().IsSet() {
		addErr("log store boltdb: cannot be encrypted; start with an empty data directory and the log store wal, and the node joins again as a new one")
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > maxVoters || c.Voters < 1 || c.Voters > maxVoters {
		addErr("bootstrap expect %d, voters %d: must be at most %d and not negative", c.BootstrapExpect, c.Voters, maxVoters)
	}
	if c.BootstrapExpect == 0 && len(c.Join) == 0 {
		addErr("neither --bootstrap-expect nor --join is given: a node founds a cluster (--bootstrap-expect 1 for one alone) or joins one")
	}
	if err := c.Backup.validate(); err != nil {
		errs = append(errs, err)
	}
	if err := alert.CheckWebhook(c.WebhookFile); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, c.checkSecurity()...)
	slices.SortFunc(errs, func(a, b error) int { return compareText(a, b) })
	return errors.Join(errs...)
}

const maxVoters = 7

func (c Config) checkSecurity() (errs []error) {
	if c.SecretFile == "" && !c.isStandalone() {
		errs = append(errs, errors.New("cluster secret: a file is needed (--cluster-secret-file) with other nodes or with a peer or gossip address that is not loopback; make one with \"hawser secret generate\""))
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		errs = append(errs, errors.New("client TLS: certificate and key are given together or not at all; a file that holds both is given twice"))
	}
	if c.TLSClientCA != "" && c.TLSCert == "" {
		errs = append(errs, errors.New("client TLS: --tls-client-ca asks clients for certificates, which needs TLS: --tls-cert and --tls-key"))
	}
	if c.TLSClientRequired && c.TLSClientCA == "" {
		errs = append(errs, errors.New("client TLS: --tls-client-required needs the authorities of those certificates: --tls-client-ca"))
	}
	if !listener.IsLoopback(c.ClientAddr) && c.TLSCert == "" && !c.Insecure {
		errs = append(errs, fmt.Errorf("client address %q: is not loopback, so it needs TLS: make certificates with \"hawser cert create-ca\" and %s, and name them with --tls-cert and --tls-key (or say --insecure, which sends states in clear and lets everybody do everything)", c.ClientAddr,
			hawser.Suggest("hawser cert create-node", []string{cmp.Or(c.Name, "NAME")}, "--host", "HOST").InText()))
	}
	return errs
}

// isStandalone reports whether the node needs nobody else's secret.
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
		return errors.New("is not host:port")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 && !zeroPort {
		return errors.New("its port is not a number from 1 to 65535")
	}
	if !zeroPort && (host == "" || listener.IsUnspecified(addr)) {
		return errors.New("its host cannot be dialled")
	}
	return nil
}

// advertised returns the address under which others reach a listener.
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

// gossipAdvertise returns the gossip address that others are told, "" for the
// bound one. Port 0 means the bound port.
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

// Tuning holds what tests and measurements change. Zero values mean the
// defaults of the packages concerned.
type Tuning struct {
	Raft      consensus.Timeouts
	Retention consensus.Retention
	// Stabilise is how long a member must be in a state before the
	// controller acts on it.
	Stabilise time.Duration
	// BallastBytes is the size of the ballast file; negative: none.
	BallastBytes int64
	// CacheBytes and MemTableBytes size the engine.
	CacheBytes, MemTableBytes int64
	// FetchBytesPerSecond bounds what others that are far behind may fetch of
	// this node's state together.
	FetchBytesPerSecond int64
	// ScrubDelay is the time from a save to its verification.
	ScrubDelay time.Duration
	// HTTPConnections bounds the connections of the HTTP port; 0 goes by the limit of open files.
	HTTPConnections int
	// Network takes the place of the machine's; nil is that.
	Network Network
	// Ports opens the node's sockets; nil opens those of the machine.
	Ports gossip.Ports
	// Wall is the wall clock from which the voters make the cluster's clock; nil is the machine's.
	Wall interface{ Now() time.Time }
	// FS has the data directory in place of the machine's file system; nil is that.
	FS disk.FS
}

// systemClock is the default of Tuning.Wall.
type systemClock struct{}

// Now returns time.Now.
func (systemClock) Now() time.Time { return time.Now() }

// Network is how a node reaches others and is reached. Its methods are called from any
// goroutine.
type Network interface {
	// DialContext opens a connection to another node, as net.Dialer does.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	// Delivers reports whether packets get from this node to an address. If not, they
	// are lost.
	Delivers(address string) bool
	// Listener returns what accepts the connections of clients and probes that reach l.
	Listener(l net.Listener) net.Listener
}
