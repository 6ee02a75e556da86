// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// DefaultEndpoint is where a node listens unless it is told otherwise.
const DefaultEndpoint = "127.0.0.1:7420"

// DefaultRequestTimeout is the budget of one call.
const DefaultRequestTimeout = 10 * time.Second

// DefaultCachedBytes bounds the copies of states that a client keeps.
const DefaultCachedBytes = 256 << 20

// Config says how to reach a cluster. The zero value reaches a node on this
// machine.
type Config struct {
	// Endpoints are client addresses of nodes, host:port. Name all nodes: a program that
	// knows only one cannot start while that one is down. Default: [DefaultEndpoint].
	Endpoints []string
	// OnlyEndpoints keeps the client to its endpoints. It then sends nothing to the addresses
	// that nodes tell of each other, and reaches the leader through a node that forwards.
	OnlyEndpoints bool
	// Cluster is the id of the cluster that the client belongs to, 32 hex digits as in
	// [Status].ClusterID. The client never uses a node of another one, except of one that
	// continues it. Default: the cluster of most endpoints at the first call. Name it where new
	// agents are to be made while half of the endpoints, or more, are gone.
	Cluster string
	// Namespace of the agents. Default: hawser.DefaultNamespace.
	Namespace string
	// RequestTimeout is the budget of one call including its repetitions, for
	// contexts that do not end earlier. Time in which a state is being sent or received
	// does not count: see the package comment. Default: [DefaultRequestTimeout].
	RequestTimeout time.Duration
	// Instance is recorded in every version that the client saves: the
	// process that wrote it. At most hawser.MaxInstance bytes. Default: host
	// name, process id and a random part.
	Instance string
	// Fence is that of a claim which somebody else holds for this process, as "hawser agent run"
	// does for its command. Writes to that agent carry it, unless they name another one.
	Fence hawser.Fence
	// Stale has every read take what the answering node has, as the option [Stale] does, also
	// those that take no options. It is for looking at a cluster without a leader, not for
	// programs that write.
	Stale bool
	// TLS secures the connections; nil means plain text, unless Files has a CA.
	TLS *tls.Config
	// Token proves who calls, as "hawser token create" prints it. Default: that in Files.
	Token string
	// Files secure the connections and prove who calls.
	Files Files
	// Logger gets what went wrong and was repeated, at debug level, errors of a
	// [Participant]'s functions as warnings, and as an error an endpoint that belongs to
	// another cluster. Default: nothing is logged.
	Logger *slog.Logger
	// OnCall is told of every call when it has ended: for metrics of repetitions, of how long
	// calls take, and of how often the copies of states help. It may be called from several
	// goroutines at once, and what it does adds to the time of the call. Nil: nothing is told.
	OnCall func(Call)
	// MaxCachedBytes bounds the copies of states that the client keeps: of each
	// agent the newest that it saved or restored, so that the next save is sent
	// as the difference to it. What was not used for longest goes first; agents
	// without a copy, and states that do not fit, are saved whole. Default:
	// [DefaultCachedBytes]; negative: none is kept.
	MaxCachedBytes int64
	// DialOptions are added to those of the client.
	DialOptions []grpc.DialOption

	// trusted is what [ConfigFromEnv] has made of Files.CA. A program that has replaced TLS since
	// wants that.
	trusted *tls.Config
	// inherited is the fence that "hawser agent run" has given to this process.
	inherited hawser.Fence
}

// Files name what secures connections and proves who calls. Each is read again once it has
// changed, so that it can be renewed while the program runs. Empty ones are not used.
type Files struct {
	// CA has the certificates to trust, or is "system". It asks for TLS, and takes the place of
	// RootCAs in [Config].TLS.
	CA string
	// Certificate and Key are those of the client, for TLS.
	Certificate, Key string
	// Token has a token.
	Token string
}

// String returns the fields of cfg with the token hidden, so that cfg can be logged.
func (cfg Config) String() string {
	type fields Config // without this method
	if cfg.Token != "" {
		cfg.Token = config.Hidden
	}
	return fmt.Sprintf("%+v", fields(cfg))
}

// GoString returns the same text as [Config.String].
func (cfg Config) GoString() string { return cfg.String() }

// withDefaults returns cfg with every zero field filled.
func (cfg Config) withDefaults() Config {
	if len(cfg.Endpoints) == 0 {
		cfg.Endpoints = []string{DefaultEndpoint}
	}
	cfg.Namespace = cmp.Or(cfg.Namespace, hawser.DefaultNamespace)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, DefaultRequestTimeout)
	if cfg.Instance == "" {
		cfg.Instance = newInstance()
	}
	cfg.MaxCachedBytes = cmp.Or(cfg.MaxCachedBytes, DefaultCachedBytes)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return cfg
}

// Validate reports everything that is wrong with cfg. Errors match
// hawser.ErrInvalid.
func (cfg Config) Validate() error {
	var errs []error
	for i, endpoint := range cfg.Endpoints {
		if err := checkEndpoint(endpoint); err != nil {
			errs = append(errs, configError(fmt.Sprintf("Endpoints[%d]", i), err.Error()))
		}
	}
	if cfg.Cluster != "" {
		if _, err := wire.ParseCluster(cfg.Cluster); err != nil {
			errs = append(errs, configError("Cluster", err.Error()))
		}
	}
	if cfg.Namespace != "" {
		if err := hawser.CheckNamespace(cfg.Namespace); err != nil {
			errs = append(errs, err)
		}
	}
	if cfg.RequestTimeout < 0 {
		errs = append(errs, configError("RequestTimeout", "is negative"))
	}
	if len(cfg.Instance) > hawser.MaxInstance {
		errs = append(errs, configError("Instance", fmt.Sprintf("is longer than %d bytes", hawser.MaxInstance)))
	}
	return errors.Join(errs...)
}

func configError(field, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "client config", Key: field, Msg: why}
}

// checkEndpoint takes host:port with neither part empty.
func checkEndpoint(endpoint string) error {
	host, port, err := net.SplitHostPort(endpoint)
	switch {
	case endpoint == config.Hidden || config.MayHoldSecret(endpoint):
		return errors.New("is not host:port (not shown, because it may contain a secret)")
	case err != nil:
		return fmt.Errorf("%q is not host:port: %w", endpoint, err)
	case strings.ContainsAny(endpoint, "\"'"):
		return fmt.Errorf("%s has quotes in it; remove them (docker --env-file, for example, keeps quotes in a variable)", endpoint)
	case host == "" || port == "" || strings.ContainsAny(endpoint, " \t\r\n/"):
		return fmt.Errorf("%q is not host:port", endpoint)
	}
	return nil
}

func newInstance() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	if len(host) > 64 {
		host = host[:64]
	}
	var b [4]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	return fmt.Sprintf("%s-%d-%s", strings.ToValidUTF8(host, ""), os.Getpid(), hex.EncodeToString(b[:]))
}
