// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

const (
	flagSaveToken = "save-token"
	flagAdminName = "admin"
)

func (p *program) accessEnable() *cli.Command {
	return &cli.Command{
		Name: "enable", Usage: "switch access control on: every caller then needs a role",
		Description: `Creates the first administrator's token and asks you to enter it. Access control
starts only after that token has been used, so you cannot lock yourself out. If you
already call with an administrator's token, the command does not ask.

--dry-run changes nothing, and names the clients of the last hour that would be locked
out. Give these clients tokens ("hawser token create") and roles first.

Examples:
   hawser access enable --dry-run
   hawser access enable
   hawser access enable --save-token admin-token`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "change nothing, name the clients that would be locked out"},
			&cli.StringFlag{Name: flagAdminName, Value: "admin", Usage: "`IDENTITY` of the first administrator"},
			saveTokenFlag(),
		},
		Action: func(c *cli.Context) error {
			return withCalls(c, "", func(conn *client.Client, call caller) error {
				if c.Bool("dry-run") {
					return p.strangers(c, conn, call)
				}
				return p.enable(c, conn, call)
			})
		},
	}
}

func (p *program) enable(c *cli.Context, conn *client.Client, call caller) error {
	if isProved(c) {
		err := call(func(ctx context.Context) error { return conn.Access().Enforce(ctx, true) })
		if err == nil || !errors.Is(err, hawser.ErrUnauthenticated) && !errors.Is(err, hawser.ErrPermissionDenied) {
			return p.enabled(err)
		}
	}
	var secret string
	var token client.AccessToken
	if err := call(func(ctx context.Context) (err error) {
		secret, token, err = conn.Access().CreateAdminToken(ctx, c.String(flagAdminName), 0)
		return err
	}); err != nil {
		return err
	}
	used, err := p.keepToken(c, secret)
	if err == nil {
		err = useToken(c, used)
	}
	if err != nil {
		undo := call(func(ctx context.Context) error { return conn.Access().RevokeToken(ctx, token.ID) })
		return errors.Join(fmt.Errorf("access control stays off, and the token is revoked: %w", err), undo)
	}
	return p.enabled(nil)
}

// isProved reports whether the command has a token or a client certificate.
func isProved(c *cli.Context) bool {
	shown, err := proofOf(c)
	return err == nil && shown != (proof{}) || c.String(flagCert) != ""
}

func (p *program) enabled(err error) error {
	if err == nil {
		say(p.stderr, "access control is on\n")
	}
	return err
}

// keepToken writes a new token to --save-token or stdout, and returns the token as read back from
// that file or as typed by the user.
func (p *program) keepToken(c *cli.Context, secret string) (used string, err error) {
	if path := c.String(flagSaveToken); path != "" {
		if err := writeSecret(path, secret+"\n"); err != nil {
			return "", err
		}
		text, err := os.ReadFile(path)
		return strings.TrimSpace(string(text)), err
	}
	if _, err := fmt.Fprintln(p.stdout, secret); err != nil {
		return "", fmt.Errorf("write the token: %w", err)
	}
	say(p.stderr, "This is the token of the administrator %s. Nobody can show it again: keep it in a safe place.\n"+
		"Paste the token from that place to switch access control on: ", escape(c.String(flagAdminName)))
	line, err := bufio.NewReader(io.LimitReader(p.stdin, 1<<10)).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	if line = strings.TrimSpace(line); line == "" {
		return "", errors.Join(errors.New("no token came"), err)
	}
	return line, nil
}

// useToken enables access control with a call that is authenticated by token.
func useToken(c *cli.Context, token string) error {
	conn, err := dial(c, endpoints(c), func(cfg *client.Config) { cfg.Token = token })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(flagTimeout))
	defer cancel()
	return conn.Access().Enforce(ctx, true)
}

func (p *program) strangers(c *cli.Context, conn *client.Client, call caller) error {
	var found []client.Stranger
	var silent []string
	if err := call(func(ctx context.Context) (err error) {
		found, silent, err = conn.Access().Strangers(ctx)
		return err
	}); err != nil {
		return err
	}
	if len(silent) > 0 {
		say(p.stderr, "these nodes did not answer, and clients that called only them are missing here: %s\n", escape(strings.Join(silent, ", ")))
	}
	if wantsJSON(c) {
		return p.writeJSON(jsonview.All(found, jsonview.OfStranger))
	}
	if len(found) == 0 {
		say(p.stderr, "nobody who called in the last hour would be locked out\n")
		return nil
	}
	t := newTable("ADDRESS", "INSTANCE", "IDENTITY", "LACKS", "FOR", "LAST SEEN")
	for _, x := range found {
		t.add(x.Address, cmp.Or(x.Instance, "-"), cmp.Or(x.Identity, "(none)"), x.Needed, x.Action, clock(x.At))
	}
	return t.write(p.stdout)
}
