// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/configfile"
	"github.com/hawserdb/hawser/internal/config"
)

// serverSettings returns the names of the server flags that environment variables can set. It
// excludes only the hidden flags that "hawser dev" and "hawser demo" pass to their nodes.
func serverSettings() map[string]bool {
	settings := map[string]bool{}
	for _, f := range serverFlags() {
		if name := f.Names()[0]; !cmdutil.IsInternalServerFlag(name) {
			settings[name] = true
		}
	}
	return settings
}

// ReadSettings sets the server's flags that are not on the command line, first from the environment
// and then from the --config file. It returns all errors in those values.
func ReadSettings(env *cmdutil.Env, c *cli.Context) []error {
	var errs []error
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !Settings[name] || c.IsSet(name) {
			continue
		}
		variable := cmdutil.EnvVarName(c.Command, name)
		if value := cmdutil.ParseEnvValue(f, env.Getenv(variable)); value != "" && c.Set(name, value) != nil {
			errs = append(errs, fmt.Errorf("%s must be %s", variable, expectedValue(f)))
		}
	}
	return append(errs, readConfigFile(env, c)...)
}

func readConfigFile(env *cmdutil.Env, c *cli.Context) []error {
	path := config.ExpandHome(c.String(flagConfig))
	if path == "" {
		return nil
	}
	settings, errs := configfile.Read(path)
	if len(settings)+len(errs) == 0 {
		cmdutil.Notef(env.Stderr, "hawser: --%s %s has no settings\n", flagConfig, path)
	}
	for _, s := range settings {
		if text := applySetting(c, s); text != "" {
			errs = append(errs, configfile.LineError{Line: s.Line, Text: text})
		}
	}
	slices.SortStableFunc(errs, func(a, b error) int { return errorLine(a) - errorLine(b) })
	for i, err := range errs {
		errs[i] = fmt.Errorf("--%s %s: %w", flagConfig, path, err)
	}
	return errs
}

func errorLine(err error) int {
	lineErr, _ := errors.AsType[configfile.LineError](err)
	return lineErr.Line
}

// applySetting applies a setting from the configuration file, unless its flag is already set. It
// returns an error message, or "" on success. The message never includes a value, because the file
// may contain secrets.
func applySetting(c *cli.Context, s configfile.Setting) string {
	known := slices.DeleteFunc(slices.Clone(c.Command.Flags), func(f cli.Flag) bool { return !inConfigFile(f.Names()[0]) })
	i := slices.IndexFunc(known, func(f cli.Flag) bool { return f.Names()[0] == s.Name })
	if i < 0 {
		normalized := strings.ToLower(strings.ReplaceAll(s.Name, "_", "-"))
		return fmt.Sprintf("%s is not a setting; did you mean %s?", s.Name, strings.TrimLeft(cli.SuggestFlag(known, normalized, true), "-"))
	}
	_, takesList := known[i].(*cli.StringSliceFlag)
	if s.IsList && !takesList {
		return s.Name + " takes one value, not a list"
	}
	if c.IsSet(s.Name) {
		return ""
	}
	for _, value := range s.Values {
		if cmdutil.IsBoolFlag(known[i]) {
			value = config.Bool(value)
		}
		if c.Set(s.Name, value) != nil {
			return s.Name + " must be " + expectedValue(known[i])
		}
	}
	return ""
}

// inConfigFile reports whether the configuration file may set the flag.
func inConfigFile(flag string) bool {
	return Settings[flag] && flag != flagConfig && flag != flagCheck
}

func expectedValue(f cli.Flag) string {
	if cmdutil.IsBoolFlag(f) {
		return "true or false"
	}
	return "an integer"
}

// Settings is the set of flags that [ReadSettings] reads from the environment.
var Settings = serverSettings()
