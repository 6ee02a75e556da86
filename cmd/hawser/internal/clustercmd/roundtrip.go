// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// maxResponseBytes limits how much of an HTTP response "cluster test" reads.
const maxResponseBytes = 4 << 10

// TestCommand returns the "hawser cluster test" command.
func TestCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "test", Usage: "save and restore a state, to test a deployment",
		Description: `Saves a state of a new agent below hawser-test/ through --endpoints, restores
it, and deletes the agent. With --url the command also saves and restores
through the HTTP API, which Python, TypeScript and the console use.

Examples:
   hawser cluster test
   hawser cluster test --url http://127.0.0.1:7480`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "url", Usage: "also test the HTTP API at this `URL`"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			name := "hawser-test/" + strings.ToLower(rand.Text())
			api, err := newHTTPAgent(c, name)
			if err != nil {
				return err
			}
			agent := conn.Agent(name)
			state := []byte(`{"through":"grpc"}`)
			if _, err := agent.Save(ctx, state); err != nil {
				return err
			}
			tested := []string{c.String(cmdutil.FlagEndpoints)}
			err = checkState(ctx, agent, state)
			if err == nil && api.url != nil {
				tested = append(tested, c.String("url"))
				err = api.roundTrip(ctx, agent)
			}
			if err := errors.Join(err, agent.Delete(ctx)); err != nil {
				return err
			}
			return env.Result(c, struct {
				Tested []string `json:"tested"`
			}{tested}, "saved and restored through %s\n", cmdutil.Escape(strings.Join(tested, " and ")))
		}),
	}
}

// checkState returns an error unless the newest state of agent is want.
func checkState(ctx context.Context, agent *client.Agent, want []byte) error {
	restored, err := agent.Restore(ctx)
	if err == nil && !bytes.Equal(restored.State, want) {
		return fmt.Errorf("restored %q after saving %q; check that all addresses belong to one cluster", restored.State, want)
	}
	return err
}

// httpAgent accesses the state of one agent through the HTTP API. Its field url is nil if the flag
// --url is not set.
type httpAgent struct {
	url   *url.URL
	tls   *tls.Config
	token string
}

func newHTTPAgent(c *cli.Context, name string) (httpAgent, error) {
	if !c.IsSet("url") {
		return httpAgent{}, nil
	}
	base, err := url.Parse(c.String("url"))
	if err != nil || base.Host == "" || base.User != nil || base.Scheme != "http" && base.Scheme != "https" {
		return httpAgent{}, cmdutil.UsageError("--url: must have the form https://HOST:PORT or http://HOST:PORT")
	}
	cfg, err := cmdutil.ClientConfig(c, cmdutil.Endpoints(c))
	if err != nil {
		return httpAgent{}, err
	}
	if cfg.TLS != nil && base.Scheme == "http" {
		return httpAgent{}, cmdutil.UsageErrorf("--url: must begin with https://, because --%s is set", cmdutil.FlagTLSCA)
	}
	a := httpAgent{url: base.JoinPath("v1/state", name), tls: cfg.TLS, token: cfg.Token}
	a.url.RawQuery = url.Values{"namespace": {cfg.Namespace}}.Encode()
	if cfg.TLS != nil && cfg.Files.Certificate != "" {
		pair, err := tlsutil.KeyPair(config.ExpandHome(cfg.Files.Certificate), config.ExpandHome(cfg.Files.Key))
		if err != nil {
			return httpAgent{}, err
		}
		a.tls.Certificates = []tls.Certificate{*pair}
	}
	if a.token == "" && cfg.Files.Token != "" {
		text, err := os.ReadFile(cfg.Files.Token)
		if err != nil {
			return httpAgent{}, err
		}
		a.token, err = config.Token(string(text))
		return a, err
	}
	return a, nil
}

// roundTrip restores and saves through HTTP, and then restores the new state through agent.
func (a httpAgent) roundTrip(ctx context.Context, agent *client.Agent) error {
	// The first request is a read, so that nothing is written if the URL belongs to another cluster.
	if err := a.do(ctx, http.MethodGet, nil); err != nil {
		return err
	}
	state := []byte(`{"through":"http"}`)
	if err := a.do(ctx, http.MethodPut, state); err != nil {
		return err
	}
	return checkState(ctx, agent, state)
}

// do sends one request. A status other than 2xx is an error.
func (a httpAgent) do(ctx context.Context, method string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, method, a.url.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	if a.token != "" {
		request.Header.Set("Authorization", "Bearer "+a.token)
	}
	response, err := (&http.Transport{TLSClientConfig: a.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, a.url, err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err == nil && response.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, a.url, response.Status, bytes.TrimSpace(text))
	}
	return err
}
