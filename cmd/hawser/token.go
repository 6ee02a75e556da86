// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/view"
)

const flagExpires = "expires"

func (p *program) tokenCreate() *cli.Command {
	return &cli.Command{
		Name: "create", Usage: "create a token, by which a program proves who it is", ArgsUsage: "IDENTITY",
		Description: `Prints the token only once, because the cluster keeps only its hash. Give the
identity a role with "hawser access grant". To replace a token, create a new token, give
it to the program, and revoke the old token.

Examples:
   hawser token create ci-runner --expires 90d --save-token ci-runner.token
   hawser access grant ci-runner write crew`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagExpires, Usage: "let the token expire after this `DURATION`, such as 90d; by default it never expires"},
			saveTokenFlag(),
		},
		Action: func(c *cli.Context) error {
			ttl := time.Duration(0)
			if c.IsSet(flagExpires) {
				var err error
				if ttl, err = parseAge(flagExpires, c.String(flagExpires)); err != nil {
					return err
				}
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				secret, token, err := conn.Access().CreateToken(ctx, c.Args().First(), ttl)
				if err != nil {
					return err
				}
				if path := c.String(flagSaveToken); path != "" {
					if err := writeSecret(path, secret+"\n"); err != nil {
						return errors.Join(fmt.Errorf("the new token is revoked: %w", err), conn.Access().RevokeToken(ctx, token.ID))
					}
					secret = "" // nobody else sees it
				}
				if wantsJSON(c) {
					created := viewToken(token)
					created.Token = secret
					return p.writeJSON(created)
				}
				if secret != "" {
					if _, err := fmt.Fprintln(p.stdout, secret); err != nil {
						return fmt.Errorf("write the token: %w", err)
					}
				}
				say(p.stderr, "token %s of %s, expires: %s\n", token.ID, escape(token.Identity), expiryText(token))
				return nil
			})
		},
	}
}

func saveTokenFlag() cli.Flag {
	return &cli.StringFlag{Name: flagSaveToken, Usage: "write the token to a new `FILE` with mode 0600, instead of showing it"}
}

func expiryText(t client.AccessToken) string {
	if t.ExpiresAt.IsZero() {
		return "never"
	}
	return t.ExpiresAt.UTC().Format(time.RFC3339)
}

func (p *program) tokenList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list tokens, without their secrets", ArgsUsage: "[IDENTITY]",
		Description: `Examples:
   hawser token list
   hawser token list ci-runner`,
		Action: func(c *cli.Context) error {
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				state, err := conn.Access().Show(ctx, c.Args().First())
				if err != nil {
					return err
				}
				return p.printTokens(c, state.Tokens)
			})
		},
	}
}

func (p *program) printTokens(c *cli.Context, tokens []client.AccessToken) error {
	if wantsJSON(c) {
		return p.writeJSON(view.All(tokens, viewToken))
	}
	t := newTable("ID", "IDENTITY", "CREATED", "EXPIRES")
	for _, token := range tokens {
		t.add(token.ID, token.Identity, token.CreatedAt.UTC().Format(time.RFC3339), expiryText(token))
	}
	return t.write(p.stdout)
}

func (p *program) tokenShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe a token, without its secret", ArgsUsage: "ID",
		Description: `Example:
   hawser token show 1f2e3d4c5b6a7980`,
		Action: func(c *cli.Context) error {
			id := c.Args().First()
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				state, err := conn.Access().Show(ctx, "")
				if err != nil {
					return err
				}
				for _, token := range state.Tokens {
					if token.ID != id {
						continue
					}
					if wantsJSON(c) {
						return p.writeJSON(viewToken(token))
					}
					return fields(p.stdout, "id", token.ID, "identity", token.Identity, "created", token.CreatedAt.UTC().Format(time.RFC3339), "expires", expiryText(token))
				}
				return &hawser.Error{Code: hawser.CodeNotFound, Op: "token", Key: id, Msg: "there is no such token, or not any more"}
			})
		},
	}
}

func (p *program) tokenRevoke() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke a token, or all tokens of an identity", ArgsUsage: "ID|IDENTITY",
		Description: `Within two seconds, every node that reaches the leader refuses the token.

Examples:
   hawser token revoke 1f2e3d4c5b6a7980
   hawser token revoke ci-runner`,
		Action: func(c *cli.Context) error {
			of := c.Args().First()
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				if raw, err := hex.DecodeString(of); err == nil && len(raw) == 8 {
					return conn.Access().RevokeToken(ctx, of)
				}
				return conn.Access().RevokeTokens(ctx, of)
			})
		},
	}
}
