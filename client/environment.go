// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/contexts"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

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
			return Config{}, variableError("HAWSER_TIMEOUT", fmt.Errorf("%q is no duration such as 10s", text))
		}
	}
	if cfg.Fence, err = fenceFrom(getenv); err != nil {
		return Config{}, err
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
		return hawser.Fence{}, variableError("HAWSER_FENCE", fmt.Errorf("%q is no fence", text))
	}
	return hawser.Fence{Resource: hawser.ResourceClaim.String() + ":" + agent, Token: token}, nil
}

// inheritedFence returns the given fence, or else the fence of the environment: a program may
// use HAWSER_AGENT without ConfigFromEnv.
func inheritedFence(given hawser.Fence) hawser.Fence {
	if given.Resource == "" {
		given, _ = fenceFrom(os.Getenv) //nolint:forbidigo // ConfigFromEnv reports a bad value
	}
	return given
}

func variableError(name string, err error) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "client config", Key: name, Err: err}
}
