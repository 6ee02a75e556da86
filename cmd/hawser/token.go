// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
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
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			ttl, err := ageOf(c, flagExpires)
			if err != nil {
				return err
			}
			secret, token, err := conn.Access().CreateToken(ctx, c.Args().First(), ttl)
			if err != nil {
				return err
			}
			if path := c.String(flagSaveToken); path != "" {
				if err := writeSecret(path, secret+"\n"); err != nil {
					return errors.Join(fmt.Errorf("the new token is revoked: %w", err), conn.Access().RevokeToken(ctx, token.ID))
				}
				secret = "" // do not print a token that was saved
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
		}),
	}
}

func saveTokenFlag() cli.Flag {
	return &cli.StringFlag{Name: flagSaveToken, Usage: "write the token to a new `FILE` with mode 0600, instead of showing it"}
}

func expiryText(t client.AccessToken) string {
	return cmp.Or(clock(t.ExpiresAt), "never")
}

func (p *program) tokenList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list tokens, without their secrets", ArgsUsage: "[IDENTITY]",
		Description: `Examples:
   hawser token list
   hawser token list ci-runner`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			state, err := conn.Access().Show(ctx, c.Args().First())
			if err != nil {
				return err
			}
			return p.printTokens(c, state.Tokens)
		}),
	}
}

func (p *program) printTokens(c *cli.Context, tokens []client.AccessToken) error {
	t := newTable("ID", "IDENTITY", "CREATED", "EXPIRES")
	for _, token := range tokens {
		t.add(token.ID, token.Identity, clock(token.CreatedAt), expiryText(token))
	}
	return p.resultTable(c, jsonview.All(tokens, viewToken), t)
}

func (p *program) tokenShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe a token, without its secret", ArgsUsage: "ID",
		Description: `Example:
   hawser token show 1f2e3d4c5b6a7980`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			id := c.Args().First()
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
				return fields(p.stdout, "id", token.ID, "identity", token.Identity, "created", clock(token.CreatedAt), "expires", expiryText(token))
			}
			return &hawser.Error{Code: hawser.CodeNotFound, Op: "token", Key: id, Msg: "there is no such token, or not any more"}
		}),
	}
}

func (p *program) tokenRevoke() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke a token, or all tokens of an identity", ArgsUsage: "ID|IDENTITY",
		Description: `Within two seconds, every node that reaches the leader refuses the token.

Examples:
   hawser token revoke 1f2e3d4c5b6a7980
   hawser token revoke ci-runner`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			of := c.Args().First()
			if raw, err := hex.DecodeString(of); err == nil && len(raw) == 8 {
				return conn.Access().RevokeToken(ctx, of)
			}
			return conn.Access().RevokeTokens(ctx, of)
		}),
	}
}
