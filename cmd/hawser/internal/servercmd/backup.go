// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/configfile"
	"github.com/hawserdb/hawser/internal/config"
)

// Defaults of the flags for scheduled backups.
const (
	defaultBackupEvery = "6h"
	defaultBackupKeep  = "30d"
)

// backupConfig returns the backup settings, and all errors in them. get returns a setting by name.
func backupConfig(get func(string) string) (b cluster.Backup, errs []error) {
	place, err := cmdutil.OpenBackupStore(get(cmdutil.FlagBackupTo))
	if err != nil {
		return b, []error{err}
	}
	if place == nil {
		return b, nil
	}
	b.To = place
	for _, age := range []struct {
		flag string
		d    *time.Duration
	}{{cmdutil.FlagBackupEvery, &b.Every}, {flagBackupKeep, &b.Keep}, {cmdutil.FlagBackupIncrementalEvery, &b.IncrementalEvery}} {
		if *age.d, err = cmdutil.ParseAge(age.flag, get(age.flag)); err != nil {
			errs = append(errs, err)
		}
	}
	if errs != nil {
		return cluster.Backup{}, errs
	}
	return b, nil
}

// ReadBackupSettings reads a configuration file that may contain only the settings of scheduled
// backups, including their key file. It rejects a key command, because opening a copied folder must
// not run a program that the folder names.
func ReadBackupSettings(path string) (cluster.Backup, error) {
	values := map[string]string{
		cmdutil.FlagBackupTo: "", cmdutil.FlagBackupEvery: defaultBackupEvery, flagBackupKeep: defaultBackupKeep, cmdutil.FlagBackupIncrementalEvery: "0",
		cmdutil.FlagEncryptionKeyFile: "",
	}
	settings, errs := configfile.Read(path)
	for _, s := range settings {
		if _, ok := values[s.Name]; !ok || s.IsList {
			known := strings.Join(slices.Sorted(maps.Keys(values)), ", ")
			errs = append(errs, configfile.LineError{Line: s.Line, Text: fmt.Sprintf("%s is not allowed here; each of %s takes one value", s.Name, known)})
		} else if len(s.Values) > 0 {
			values[s.Name] = s.Values[0]
		}
		if s.Name == cmdutil.FlagEncryptionKeyFile && values[s.Name] == "" { // an empty template variable must not disable encryption
			errs = append(errs, configfile.LineError{Line: s.Line, Text: s.Name + " is empty; remove the line to write unencrypted backups"})
		}
	}
	b, invalid := backupConfig(func(name string) string { return values[name] })
	if err := errors.Join(append(errs, invalid...)...); err != nil {
		return b, err
	}
	if b.To == nil {
		return b, errors.New(cmdutil.FlagBackupTo + " is missing")
	}
	b.EncryptionKeyFile = config.ExpandHome(values[cmdutil.FlagEncryptionKeyFile])
	return b, b.Validate()
}
