// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package devcmd

import "errors"

var errDrill = errors.New("the drill requires Linux, because it finds processes through /proc")

func findTargets(string, map[string]string, []int) []target { return nil }

func killTarget(target) error { return errDrill }

func freezeTarget(target) (thaw func(), err error) { return nil, errDrill }
