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
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/deflog"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/contexts"
	"github.com/hawserdb/hawser/internal/config/fileurl"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// DefaultEndpoint is the default client address of a node.
const DefaultEndpoint = "127.0.0.1:7420"

// DefaultRequestTimeout is the default of [Config.RequestTimeout].
const DefaultRequestTimeout = 10 * time.Second

// DefaultCachedBytes is the default of [Config.MaxCachedBytes].
const DefaultCachedBytes = 256 << 20

// Config configures a [Client]. The zero value connects to a node on the local machine.
type Config struct {
	// Endpoints are the client addresses of nodes, as host:port. List all nodes: a program that
	// knows only one node cannot start while that node is down. Default: [DefaultEndpoint].
	Endpoints []string
	// OnlyEndpoints restricts the client to Endpoints. The client then ignores the addresses that
	// nodes advertise, and reaches the leader through a node that forwards.
	OnlyEndpoints bool
	// Cluster is the id of the expected cluster, as 32 hex digits like [Status].ClusterID. The
	// client never uses a node of another cluster, unless that cluster replaces this one (see
	// [Client.Continue]). Set it if the client must create agents while half or more of the
	// endpoints are down. Default: the cluster to which most endpoints belong at the first call.
	Cluster string
	// Namespace is the namespace of the client's agents. Default: hawser.DefaultNamespace.
	Namespace string
	// RequestTimeout is the time limit of one call, including its retries, unless the context ends
	// earlier. Time spent transferring a state does not count; see the package comment. Default:
	// [DefaultRequestTimeout].
	RequestTimeout time.Duration
	// Instance identifies this process, and is recorded in every version that the client saves. It
	// has at most hawser.MaxInstance bytes. Default: the host name, the process id and a random
	// suffix.
	Instance string
	// Fence is the fence of a claim that another process holds on behalf of this one, as "hawser
	// agent run" does for its command. Writes to that agent carry this fence unless they specify
	// another.
	Fence hawser.Fence
	// Stale applies the [Stale] option to every read, including reads that take no options. It is
	// meant for inspecting a cluster that has no leader, not for programs that write.
	Stale bool
	// TLS secures the connections. If it is nil and Files.CA is empty, connections are in plain
	// text.
	TLS *tls.Config
	// Token is the bearer token that "hawser token create" prints. Default: the content of
	// Files.Token.
	Token string
	// Files names the files that hold certificates and the token.
	Files Files
	// Logger receives retried failures at debug level, errors from a [Participant]'s functions as
	// warnings, and endpoints that belong to another cluster as errors.
	// Default: warnings and errors go to slog.Default().
	Logger *slog.Logger
	// OnCall, if set, is called after every call. Use it for metrics on retries, latency and cache
	// hits. It may be called concurrently, and its run time adds to the latency of the call.
	OnCall func(Call)
	// MaxCachedBytes limits the size of the state cache. For each agent, the client caches the
	// newest state that it saved or restored, so that it can send the next save as a delta. The
	// least recently used states are evicted first. If an agent's state is not cached or does not
	// fit, saves send the full state. A negative value disables the cache.
	//
	// By default, the cache holds [DefaultCachedBytes], and in addition the states of the agents that
	// package agent runs or waits for. Any other value also limits those states. They are evicted last,
	// and the client logs one warning if a running agent therefore saves its full state.
	//
	// agent.Serve also caches decoded states. By default, they may use another [DefaultCachedBytes]. Any
	// other value includes them, and they displace other states from at most a quarter of it.
	MaxCachedBytes int64
	// DialOptions are appended to the client's own gRPC dial options.
	DialOptions []grpc.DialOption

	// trusted is the TLS configuration that [ConfigFromEnv] built from Files.CA. If the program
	// later sets the TLS field to another value, that value takes precedence over Files.CA.
	trusted *tls.Config
	// inherited is the fence that "hawser agent run" passed to this process.
	inherited hawser.Fence
}

// Files names the files that hold a client's credentials. The client reloads a file when it
// changes, so credentials can be rotated while the program runs. Empty fields are ignored.
type Files struct {
	// CA is a file with the certificates to trust, or "system". Setting it enables TLS and
	// overrides RootCAs in [Config].TLS.
	CA string
	// Certificate and Key are the files of the client's TLS certificate.
	Certificate, Key string
	// Token is a file that contains a bearer token.
	Token string
}

// String returns the fields of cfg with the token hidden, so that cfg can be logged.
func (cfg Config) String() string {
	type fields Config // has no String method, so formatting it does not recurse
	if cfg.Token != "" {
		cfg.Token = config.Hidden
	}
	return fmt.Sprintf("%+v", fields(cfg))
}

// GoString returns the same text as [Config.String].
func (cfg Config) GoString() string { return cfg.String() }

// withDefaults returns cfg with every zero field filled, except MaxCachedBytes; see [newCache].
func (cfg Config) withDefaults() Config {
	if len(cfg.Endpoints) == 0 {
		cfg.Endpoints = []string{DefaultEndpoint}
	}
	cfg.Namespace = cmp.Or(cfg.Namespace, hawser.DefaultNamespace)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, DefaultRequestTimeout)
	if cfg.Instance == "" {
		cfg.Instance = newInstance()
	}
	if cfg.Logger == nil {
		cfg.Logger = deflog.New("hawser: ")
	}
	return cfg
}

// Validate returns an error that lists every problem in cfg. Errors match hawser.ErrInvalid.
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
		errs = append(errs, configError("RequestTimeout", "must not be negative"))
	}
	if len(cfg.Instance) > hawser.MaxInstance {
		errs = append(errs, configError("Instance", fmt.Sprintf("must be at most %d bytes", hawser.MaxInstance)))
	}
	return errors.Join(errs...)
}

func configError(field, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "client config", Key: field, Msg: why}
}

// checkEndpoint returns an error unless endpoint is host:port and neither part is empty.
func checkEndpoint(endpoint string) error {
	host, port, err := net.SplitHostPort(endpoint)
	switch {
	case fileurl.Is(endpoint):
		return errors.New("names a folder; use Dial of package client/folder")
	case endpoint == config.Hidden || config.MayHoldSecret(endpoint):
		return errors.New("is not host:port (not shown, because it may contain a secret)")
	case err != nil:
		return fmt.Errorf("%q is not host:port: %w", endpoint, err)
	case strings.ContainsAny(endpoint, "\"'"):
		return fmt.Errorf("%s contains quotes; remove them (docker --env-file, for example, keeps quotes in a variable)", endpoint)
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
	_, _ = rand.Read(b[:]) // rand.Read never fails
	return fmt.Sprintf("%s-%d-%s", strings.ToValidUTF8(host, ""), os.Getpid(), hex.EncodeToString(b[:]))
}

// ConfigFromEnv returns a configuration from the environment variables that the hawser command
// uses:
//
//	HAWSER_ENDPOINTS  addresses of nodes, separated by commas
//	HAWSER_CLUSTER    Config.Cluster
//	HAWSER_NAMESPACE  Config.Namespace
//	HAWSER_TIMEOUT    Config.RequestTimeout, such as 10s
//	HAWSER_TLS_CA     a file with the certificates to trust, or "system"; empty for plain text
//	HAWSER_TLS_CLIENT_CERT and HAWSER_TLS_CLIENT_KEY  the files of a client certificate
//	HAWSER_TOKEN      Config.Token
//	HAWSER_TOKEN_FILE a file that contains the token
//	HAWSER_CONTEXT    a context of "hawser context", instead of the variables above
//	HAWSER_INSTANCE   Config.Instance
//	HAWSER_AGENT and HAWSER_FENCE  Config.Fence
//
// If HAWSER_ENDPOINTS, or else HAWSER_URL, is a file: URL, that URL is the only endpoint. Pass such
// a configuration to Dial of package client/folder.
//
// "hawser agent run" sets the last three for its command. Unset variables leave the defaults. If
// neither HAWSER_CONTEXT nor HAWSER_ENDPOINTS is set, the current context determines the cluster.
// Errors match hawser.ErrInvalid and name the variable.
func ConfigFromEnv() (Config, error) {
	return configFrom(os.Getenv) //nolint:forbidigo // reading the environment is this function's purpose
}

func configFrom(getenv func(string) string) (Config, error) {
	getenv, err := contexts.Environment(getenv, "", false)
	if err != nil {
		return Config{}, variableError(contexts.Variable, err)
	}
	cfg := Config{
		Endpoints: config.Addresses(config.Text(getenv("HAWSER_ENDPOINTS"))),
		Cluster:   config.Text(getenv("HAWSER_CLUSTER")), Namespace: config.Text(getenv("HAWSER_NAMESPACE")),
		Instance: getenv("HAWSER_INSTANCE"), Token: config.Text(getenv("HAWSER_TOKEN")),
		Files: Files{
			CA: config.Text(getenv("HAWSER_TLS_CA")), Certificate: config.Text(getenv("HAWSER_TLS_CLIENT_CERT")), Key: config.Text(getenv("HAWSER_TLS_CLIENT_KEY")),
			Token: config.Text(getenv("HAWSER_TOKEN_FILE")),
		},
	}
	if cfg.TLS, err = tlsutil.Trust(config.Text(getenv("HAWSER_TLS_CA"))); err != nil {
		return Config{}, variableError("HAWSER_TLS_CA", err)
	}
	cfg.trusted = cfg.TLS
	if text := config.Text(getenv("HAWSER_TIMEOUT")); text != "" {
		if cfg.RequestTimeout, err = time.ParseDuration(text); err != nil || cfg.RequestTimeout <= 0 {
			return Config{}, variableError("HAWSER_TIMEOUT", fmt.Errorf("%q is not a duration such as 10s", text))
		}
	}
	if cfg.Fence, err = fenceFrom(getenv); err != nil {
		return Config{}, err
	}
	if url := cmp.Or(config.Text(getenv("HAWSER_ENDPOINTS")), config.Text(getenv("HAWSER_URL"))); fileurl.Is(url) {
		cfg.Endpoints = nil
		err = cfg.Validate()
		cfg.Endpoints = []string{url}
		return cfg, err
	}
	return cfg, cfg.Validate()
}

// fenceFrom returns the fence that "hawser agent run" passed to its command, or the zero value.
func fenceFrom(getenv func(string) string) (hawser.Fence, error) {
	agent, text := getenv("HAWSER_AGENT"), getenv("HAWSER_FENCE")
	if agent == "" || text == "" {
		return hawser.Fence{}, nil
	}
	token, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return hawser.Fence{}, variableError("HAWSER_FENCE", fmt.Errorf("%q is not a valid fence", text))
	}
	return hawser.Fence{Resource: hawser.ResourceClaim.String() + ":" + agent, Token: token}, nil
}

// inheritedFence returns the given fence or, if that is zero, the fence in the environment
// variables. A program may use HAWSER_AGENT without calling ConfigFromEnv.
func inheritedFence(given hawser.Fence) hawser.Fence {
	if given.Resource == "" {
		given, _ = fenceFrom(os.Getenv) //nolint:forbidigo // ignore an invalid value here; ConfigFromEnv reports it
	}
	return given
}

func variableError(name string, err error) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "client config", Key: name, Err: err}
}
