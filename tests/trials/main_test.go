// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"os"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

func TestMain(m *testing.M) {
	os.Exit(cmdtest.Main(m))
}
