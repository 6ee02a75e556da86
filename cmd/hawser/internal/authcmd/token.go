// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagExpires = "expires"

// TokenCreateCommand returns the "hawser token create" command.
func TokenCreateCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "create", Usage: "create an authentication token for an identity", ArgsUsage: "IDENTITY",
		Description: `Prints the token only once, because the cluster keeps only its hash. Give the
identity a role with "hawser access grant". To replace a token, create a new token, give
it to the program, and revoke the old token.

Examples:
   hawser token create ci-runner --expires 90d --save-token ci-runner.token
   hawser access grant ci-runner write crew`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagExpires, Usage: "let the token expire after this `DURATION`, such as 90d; by default it never expires"},
			cmdutil.SaveTokenFlag(),
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			ttl, err := cmdutil.AgeFromFlag(c, flagExpires)
			if err != nil {
				return err
			}
			secret, token, err := conn.Access().CreateToken(ctx, c.Args().First(), ttl)
			if err != nil {
				return err
			}
			if path := c.String(cmdutil.FlagSaveToken); path != "" {
				if err := cmdutil.WriteSecret(path, secret+"\n"); err != nil {
					return errors.Join(fmt.Errorf("the new token was revoked: %w", err), conn.Access().RevokeToken(ctx, token.ID))
				}
				secret = "" // do not print a token that was saved
			}
			if cmdutil.WantsJSON(c) {
				created := cmdutil.NewTokenView(token)
				created.Token = secret
				return env.WriteJSON(created)
			}
			if secret != "" {
				if _, err := fmt.Fprintln(env.Stdout, secret); err != nil {
					return fmt.Errorf("write the token: %w", err)
				}
			}
			cmdutil.Notef(env.Stderr, "token %s for %s, expires: %s\n", token.ID, cmdutil.Escape(token.Identity), expiryText(token))
			return nil
		}),
	}
}

func expiryText(t client.AccessToken) string {
	return cmp.Or(cmdutil.FormatTime(t.ExpiresAt), "never")
}

// TokenListCommand returns the "hawser token list" command.
func TokenListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list tokens, without their secrets", ArgsUsage: "[IDENTITY]",
		Description: `Examples:
   hawser token list
   hawser token list ci-runner`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			state, err := conn.Access().Show(ctx, c.Args().First())
			if err != nil {
				return err
			}
			return printTokens(env, c, state.Tokens)
		}),
	}
}

func printTokens(env *cmdutil.Env, c *cli.Context, tokens []client.AccessToken) error {
	t := cmdutil.NewTable("ID", "IDENTITY", "CREATED", "EXPIRES")
	for _, token := range tokens {
		t.Add(token.ID, token.Identity, cmdutil.FormatTime(token.CreatedAt), expiryText(token))
	}
	return env.ResultTable(c, jsonview.All(tokens, cmdutil.NewTokenView), t)
}

// TokenShowCommand returns the "hawser token show" command.
func TokenShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a token, without its secret", ArgsUsage: "ID",
		Description: `Example:
   hawser token show 1f2e3d4c5b6a7980`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			id := c.Args().First()
			state, err := conn.Access().Show(ctx, "")
			if err != nil {
				return err
			}
			for _, token := range state.Tokens {
				if token.ID != id {
					continue
				}
				if cmdutil.WantsJSON(c) {
					return env.WriteJSON(cmdutil.NewTokenView(token))
				}
				return cmdutil.WriteFields(env.Stdout, "id", token.ID, "identity", token.Identity, "created", cmdutil.FormatTime(token.CreatedAt), "expires", expiryText(token))
			}
			return &hawser.Error{Code: hawser.CodeNotFound, Op: "token", Key: id, Msg: "does not exist, or has been removed"}
		}),
	}
}

// TokenRevokeCommand returns the "hawser token revoke" command.
func TokenRevokeCommand() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke a token, or all tokens of an identity", ArgsUsage: "ID|IDENTITY",
		Description: `Every node that can reach the leader rejects the token within two seconds.

Examples:
   hawser token revoke 1f2e3d4c5b6a7980
   hawser token revoke ci-runner`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			of := c.Args().First()
			if raw, err := hex.DecodeString(of); err == nil && len(raw) == 8 {
				return conn.Access().RevokeToken(ctx, of)
			}
			return conn.Access().RevokeTokens(ctx, of)
		}),
	}
}
