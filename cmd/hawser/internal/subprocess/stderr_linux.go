// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package subprocess

import (
	"errors"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// errorPipe returns the pipe that carries a command's stderr. If stderr is a terminal, the pipe is
// a new pseudoterminal, so that the command keeps its colours.
func errorPipe(stderr io.Writer) (from, to *os.File, err error) {
	if f, ok := stderr.(*os.File); ok && cmdutil.IsTerminal(f) {
		if from, to, err := openPTY(f); err == nil { // on failure, fall back to a plain pipe
			return from, to, nil
		}
	}
	return os.Pipe()
}

// openPTY returns both ends of a new pseudoterminal with the size of model. It passes bytes
// through unchanged.
func openPTY(model *os.File) (from, to *os.File, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	from = os.NewFile(uintptr(fd), "/dev/ptmx")
	number, numberErr := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	modes, modesErr := unix.IoctlGetTermios(fd, unix.TCGETS)
	size, sizeErr := unix.IoctlGetWinsize(int(model.Fd()), unix.TIOCGWINSZ)
	if err = errors.Join(numberErr, modesErr, sizeErr); err == nil {
		modes.Oflag &^= unix.OPOST
		err = errors.Join(unix.IoctlSetTermios(fd, unix.TCSETS, modes), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, size), unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	}
	if err == nil {
		to, err = os.OpenFile("/dev/pts/"+strconv.Itoa(int(number)), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil, nil, errors.Join(err, from.Close())
	}
	return from, to, nil
}
