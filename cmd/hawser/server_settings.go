// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/configfile"
	"github.com/hawserdb/hawser/internal/config"
)

// inServerEnvironment is the set of flags that readSettings reads from the environment.
var inServerEnvironment = serverSettings()

// serverSettings returns the server's flags that environment variables can set: all except the
// hidden flag with which "hawser dev" controls its nodes.
func serverSettings() map[string]bool {
	settings := map[string]bool{}
	for _, f := range serverFlags() {
		if name := f.Names()[0]; name != flagStopWithStdin {
			settings[name] = true
		}
	}
	return settings
}

// readSettings sets the server's flags that are not on the command line, first from the environment
// and then from the --config file. It returns all errors in those values.
func (p *program) readSettings(c *cli.Context) []error {
	var faults []error
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !inServerEnvironment[name] || c.IsSet(name) {
			continue
		}
		variable := environmentName(c.Command, name)
		if value := fromEnvironment(f, p.getenv(variable)); value != "" && c.Set(name, value) != nil {
			faults = append(faults, fmt.Errorf("%s must be %s", variable, kindOf(f)))
		}
	}
	return append(faults, p.readConfigFile(c)...)
}

func (p *program) readConfigFile(c *cli.Context) []error {
	path := config.InHome(c.String(flagConfig))
	if path == "" {
		return nil
	}
	settings, faults := configfile.Read(path)
	if len(settings)+len(faults) == 0 {
		say(p.stderr, "hawser: --%s %s has no settings\n", flagConfig, path)
	}
	for _, s := range settings {
		if text := applySetting(c, s); text != "" {
			faults = append(faults, configfile.LineError{Line: s.Line, Text: text})
		}
	}
	slices.SortStableFunc(faults, func(a, b error) int { return faultLine(a) - faultLine(b) })
	for i, fault := range faults {
		faults[i] = fmt.Errorf("--%s %s: %w", flagConfig, path, fault)
	}
	return faults
}

func faultLine(err error) int {
	fault, _ := errors.AsType[configfile.LineError](err)
	return fault.Line
}

// applySetting sets the flag for s unless it is already set, and returns an error message or "".
// The message never includes a value, because the file may contain secrets.
func applySetting(c *cli.Context, s configfile.Setting) string {
	known := slices.DeleteFunc(slices.Clone(c.Command.Flags), func(f cli.Flag) bool { return !inConfigFile(f.Names()[0]) })
	i := slices.IndexFunc(known, func(f cli.Flag) bool { return f.Names()[0] == s.Name })
	if i < 0 {
		meant := strings.ToLower(strings.ReplaceAll(s.Name, "_", "-"))
		return fmt.Sprintf("%s is not a setting; did you mean %s?", s.Name, strings.TrimLeft(cli.SuggestFlag(known, meant, true), "-"))
	}
	_, takesList := known[i].(*cli.StringSliceFlag)
	if s.IsList && !takesList {
		return s.Name + " takes one value, not a list"
	}
	if c.IsSet(s.Name) {
		return ""
	}
	for _, value := range s.Values {
		if isBoolean(known[i]) {
			value = config.Truth(value)
		}
		if c.Set(s.Name, value) != nil {
			return s.Name + " must be " + kindOf(known[i])
		}
	}
	return ""
}

// inConfigFile reports whether the configuration file may set the flag.
func inConfigFile(flag string) bool {
	return inServerEnvironment[flag] && flag != flagConfig && flag != flagCheck
}

func kindOf(f cli.Flag) string {
	if isBoolean(f) {
		return "true or false"
	}
	return "a whole number"
}
