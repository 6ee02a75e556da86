// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// system runs a command and returns its output.
func system(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// newImage returns the path of an empty ext4 image.
func newImage(t *testing.T, size string) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "image")
	system(t, "truncate", "-s", size, image)
	system(t, "mkfs.ext4", "-q", "-m0", "-b4096", "-N", "30000", "-E", "lazy_itable_init=0,lazy_journal_init=1,nodiscard", image)
	return image
}

// mountImage mounts an image until the test ends, and returns the mount point.
func mountImage(t *testing.T, image string) string {
	t.Helper()
	dir := t.TempDir()
	device := system(t, "losetup", "--find", "--show", "--direct-io=on", image)
	defer system(t, "losetup", "--detach", device) // takes effect at the unmount
	system(t, "mount", "-o", "noatime,noinit_itable", device, dir)
	t.Cleanup(func() { system(t, "umount", dir) })
	return dir
}

// cloudVolume is an ext4 file system on a device that the program in ./volume serves.
type cloudVolume struct {
	dir      string
	commands io.Writer
	answers  *bufio.Reader
}

// newCloudVolumes mounts n volumes of 6 GiB until the test ends.
func newCloudVolumes(t *testing.T, n int) []*cloudVolume {
	t.Helper()
	program := filepath.Join(t.TempDir(), "volume")
	system(t, "go", "build", "-o", program, "./volume")
	volumes := make([]*cloudVolume, n)
	for i := range volumes {
		image, served := newImage(t, "6G"), t.TempDir()
		cmd := exec.Command(program, "-flush", disksFlush.String(), "-rate", fmt.Sprint(*disksRate*1e6), image, served)
		cmd.Stderr = os.Stderr
		in, err := cmd.StdinPipe()
		cmdtest.NoError(t, err)
		out, err := cmd.StdoutPipe()
		cmdtest.NoError(t, err)
		cmdtest.NoError(t, cmd.Start())
		t.Cleanup(func() {
			cmdtest.NoError(t, in.Close())
			cmdtest.NoError(t, cmd.Wait())
		})
		v := &cloudVolume{commands: in, answers: bufio.NewReader(out)}
		v.stall(t, 0) // the first answer follows the mount
		v.dir = mountImage(t, filepath.Join(served, "image"))
		volumes[i] = v
	}
	return volumes
}

// volumeWork counts the flushes and the written bytes of a volume.
type volumeWork struct{ flushes, written float64 }

// stall makes the volume serve no request for d. It returns at once, with the volume's work so far.
func (v *cloudVolume) stall(t *testing.T, d time.Duration) (work volumeWork) {
	t.Helper()
	_, err := fmt.Fprintln(v.commands, d)
	cmdtest.NoError(t, err)
	_, err = fmt.Fscanln(v.answers, &work.flushes, &work.written)
	cmdtest.NoError(t, err)
	return work
}

// meanWork returns the mean work of the volumes so far.
func meanWork(t *testing.T, volumes []*cloudVolume) (mean volumeWork) {
	t.Helper()
	for _, v := range volumes {
		work := v.stall(t, 0)
		mean.flushes += work.flushes / float64(len(volumes))
		mean.written += work.written / float64(len(volumes))
	}
	return mean
}

// startOnVolumes starts one node of program on each volume.
func startOnVolumes(t *testing.T, program string, volumes []*cloudVolume) *cmdtest.Cluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, len(volumes))
	cmdtest.NoError(t, err)
	for i, v := range volumes {
		plan[i].Dir = filepath.Join(v.dir, "data")
	}
	return cmdtest.StartClusterOf(t, program, dir, plan, nil)
}
