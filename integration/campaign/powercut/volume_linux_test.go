//go:build long

package powercut

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	loopControl = "/dev/loop-control"
	// imageBytes holds the WAL's segments and their .broken copies. The image is sparse.
	imageBytes = 2 << 30
	// shutdownRequest is EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN; noLogFlush is its flag that writes nothing more.
	shutdownRequest = 0x8004587D
	noLogFlush      = 2
	// writeBackBytes is the unit in which writeBackSome chooses.
	writeBackBytes = 16 << 10
)

// volume is a file system in an image file. It is mounted at dir, except during cut.
type volume struct {
	t          *testing.T
	image, dir string
	// device is the path of its loop device, which detaches itself at the unmount.
	device string
}

func newVolume(t *testing.T) *volume {
	t.Helper()
	root := t.TempDir()
	v := &volume{t: t, image: filepath.Join(root, "image"), dir: filepath.Join(root, "mount")}
	must(t, errors.Join(os.Mkdir(v.dir, 0o700), os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, imageBytes)))
	args := []string{"-q", v.image}
	if *fileSystem == "ext4" {
		args = append([]string{"-b4096", "-Jsize=16", "-N4096", "-Elazy_journal_init=1"}, args...)
	}
	if out, err := exec.Command("mkfs."+*fileSystem, args...).CombinedOutput(); err != nil {
		t.Fatalf("mkfs: %v\n%s", err, out)
	}
	v.mount()
	t.Cleanup(v.discard)
	return v
}

// discard frees the volume as soon as no process uses it. It may be called twice.
func (v *volume) discard() {
	if v.device != "" {
		must(v.t, errors.Join(unix.Unmount(v.dir, unix.MNT_DETACH), os.Remove(v.image)))
		v.device = ""
	}
}

func (v *volume) mount() {
	v.t.Helper()
	var loop *os.File
	// Another process may take the free device first.
	harness.Eventually(v.t, clustertest.Timeout, "attach a loop device", func() (err error) {
		loop, err = attach(v.image)
		return err
	})
	defer loop.Close()
	must(v.t, unix.Mount(loop.Name(), v.dir, *fileSystem, 0, ""))
	v.device = loop.Name()
}

// attach returns an open loop device, which detaches itself when its last user is gone.
func attach(image string) (*os.File, error) {
	backing, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer backing.Close()
	control, err := os.Open(loopControl)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	loop, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	config := unix.LoopConfig{Fd: uint32(backing.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), &config); err != nil {
		return nil, errors.Join(err, loop.Close())
	}
	return loop, nil
}

// owns returns an error unless dir lies on the volume's loop device, and that device reads the volume's image.
func (v *volume) owns(dir *os.File) error {
	loop, err := os.Open(v.device)
	if err != nil {
		return err
	}
	defer loop.Close()
	var mounted, device, image unix.Stat_t
	status, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	if err := errors.Join(err, unix.Fstat(int(dir.Fd()), &mounted), unix.Fstat(int(loop.Fd()), &device),
		unix.Stat(v.image, &image)); err != nil {
		return err
	}
	if mounted.Dev != device.Rdev || status.Device != image.Dev || status.Inode != image.Ino {
		return fmt.Errorf("%s is not on the image %s", dir.Name(), v.image)
	}
	return nil
}

// shutDown makes the file system stop writing at once. The request would stop any file system, so the descriptor is
// checked first.
func (v *volume) shutDown() {
	v.t.Helper()
	dir, err := os.Open(v.dir)
	must(v.t, err)
	defer dir.Close()
	must(v.t, v.owns(dir))
	must(v.t, unix.IoctlSetPointerInt(int(dir.Fd()), shutdownRequest, noLogFlush))
}

// remount drops all caches of a volume that was shut down, and replays its journal.
func (v *volume) remount() {
	v.t.Helper()
	// A child that another test is just starting holds copies of this process's descriptors.
	harness.Eventually(v.t, clustertest.Timeout, "unmount", func() error { return unix.Unmount(v.dir, 0) })
	v.device = ""
	v.mount()
}

// writeBackSome writes a random half of the dirty pages and commits the journal, as the kernel may at any time.
func (v *volume) writeBackSome(random *rand.Rand) {
	// A dying process may still remove a file, and then there is less to write.
	_ = filepath.WalkDir(v.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		if file, err := os.Open(path); err == nil {
			writeBackHalf(file, random)
			file.Close()
		}
		return nil
	})
	marker, err := os.Create(filepath.Join(v.dir, "commit"))
	must(v.t, err)
	must(v.t, errors.Join(marker.Sync(), marker.Close(), os.Remove(marker.Name())))
}

func writeBackHalf(file *os.File, random *rand.Rand) {
	const flags = unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	info, err := file.Stat()
	for offset := int64(0); err == nil && offset < info.Size(); offset += writeBackBytes {
		if random.IntN(2) == 0 {
			err = unix.SyncFileRange(int(file.Fd()), offset, writeBackBytes, flags)
		}
	}
}

func TestVolume_OwnsOnlyItsImage(t *testing.T) {
	requireVolumes(t)
	t.Parallel()
	v, other := newVolume(t), newVolume(t)
	for path, want := range map[string]bool{v.dir: true, other.dir: false, t.TempDir(): false} {
		dir, err := os.Open(path)
		must(t, err)
		if err := v.owns(dir); (err == nil) != want {
			t.Errorf("%s: %v", path, err)
		}
		dir.Close()
	}
}
