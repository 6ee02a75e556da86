// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command crosscheck type-checks packages and their dependencies for another platform, without cgo.
// Unlike a build, it generates no machine code, which takes minutes with a cold cache.
//
//	crosscheck [-tests] OS/ARCH PACKAGE...
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
)

var withTests = flag.Bool("tests", false, "also check the tests of the packages")

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "crosscheck:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errors.New("usage: crosscheck [-tests] OS/ARCH PACKAGE")
	}
	system, processor, _ := strings.Cut(args[0], "/")
	roots, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports |
			packages.NeedDeps | packages.NeedTypes | packages.NeedTypesSizes | packages.NeedSyntax | packages.NeedModule,
		Tests: *withTests,
		Env:   append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+processor),
	}, args[1:]...)
	if err != nil {
		return err
	}
	if n := packages.PrintErrors(roots); n > 0 {
		return fmt.Errorf("%d errors for %s", n, args[0])
	}
	count := 0
	packages.Visit(roots, nil, func(*packages.Package) { count++ })
	fmt.Printf("%s: %d packages\n", args[0], count)
	return nil
}
