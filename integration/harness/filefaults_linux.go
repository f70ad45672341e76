//go:build amd64 || arm64

package harness

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// File faults are a seccomp filter like that of a slow disk. This one includes read and write, which Go's runtime uses
// too, so no thread of the test may carry it. The test's program therefore runs once more as a launcher, which installs
// the filter, sends its listener to the test, and executes the server.

const (
	// launcherName is the launcher's argument 0. The server's command follows.
	launcherName = "troupe-file-faults"
	// launcherSocket is the launcher's descriptor for the listener's way to the test.
	launcherSocket = 3
)

// fileCall says which arguments of a system call name its file.
type fileCall struct {
	name string
	// descriptor is the position of the file's descriptor. With named, it is a directory's, and a path follows.
	descriptor int
	named      bool
}

var fileCalls = map[uint32]fileCall{
	unix.SYS_OPENAT:     {name: "open", named: true},
	unix.SYS_NEWFSTATAT: {name: "stat", named: true},
	unix.SYS_STATX:      {name: "stat", named: true},
	unix.SYS_FACCESSAT:  {name: "access", named: true},
	unix.SYS_FACCESSAT2: {name: "access", named: true},
	unix.SYS_READLINKAT: {name: "readlink", named: true},
	unix.SYS_MKDIRAT:    {name: "mkdir", named: true},
	unix.SYS_RENAMEAT:   {name: "rename", named: true},
	unix.SYS_RENAMEAT2:  {name: "rename", named: true},
	unix.SYS_LINKAT:     {name: "link", named: true},
	unix.SYS_UNLINKAT:   {name: "remove", named: true},
	unix.SYS_FCHMODAT:   {name: "chmod", named: true},
	unix.SYS_FSTAT:      {name: "stat"},
	unix.SYS_FSTATFS:    {name: "statfs"},
	unix.SYS_GETDENTS64: {name: "list"},
	unix.SYS_READ:       {name: "read"},
	unix.SYS_PREAD64:    {name: "read"},
	unix.SYS_WRITE:      {name: "write"},
	unix.SYS_PWRITE64:   {name: "write"},
	unix.SYS_PWRITEV:    {name: "write"},
	unix.SYS_FSYNC:      {name: "sync"},
	unix.SYS_FDATASYNC:  {name: "sync"},
	unix.SYS_FTRUNCATE:  {name: "truncate"},
	unix.SYS_FALLOCATE:  {name: "allocate"},
	unix.SYS_FLOCK:      {name: "lock"},
	unix.SYS_MMAP:       {name: "map", descriptor: 4},
}

func init() {
	if len(os.Args) > 1 && os.Args[0] == launcherName {
		fmt.Fprintln(os.Stderr, "harness:", launch(os.Args[1:]))
		os.Exit(1)
	}
}

// launch returns only if it fails. Package initialization is locked to the main thread, which gets the filter.
func launch(command []string) error {
	listener, err := filterCalls(slices.Collect(maps.Keys(fileCalls))...)
	if err != nil {
		return err
	}
	if err := unix.Sendmsg(launcherSocket, []byte{0}, unix.UnixRights(listener), nil, 0); err != nil {
		return err
	}
	unix.CloseOnExec(launcherSocket)
	return unix.Exec(command[0], command, os.Environ())
}

// RequireFileFaults skips a test where SetFileFaults does not work.
func RequireFileFaults(t testing.TB) { RequireSlowDisk(t) }

// Start starts the command with its file operations under f's control until exited is closed.
func (f FileFaults) Start(cmd *exec.Cmd, exited <-chan struct{}) error {
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(sockets[0]) }()
	theirs := os.NewFile(uintptr(sockets[1]), launcherName)
	cmd.Args = slices.Concat([]string{launcherName, cmd.Path}, cmd.Args[1:])
	cmd.Path = "/proc/self/exe"
	cmd.ExtraFiles = []*os.File{theirs}
	if err := errors.Join(cmd.Start(), theirs.Close()); err != nil {
		return err
	}
	listener, err := receiveDescriptor(sockets[0])
	if err != nil {
		return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	// The two threads then hand the processor to each other. Before Linux 6.6 they wait for it.
	_ = unix.IoctlSetInt(listener, unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	go func() {
		defer func() { _ = unix.Close(listener) }()
		eachNotification(listener, exited, func(n notification) {
			var errno unix.Errno
			if operation, ok := n.fileOperation(); ok && f(operation) {
				errno = unix.EIO
			}
			n.respond(listener, errno)
		})
	}()
	return nil
}

func receiveDescriptor(socket int) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return 0, errors.Join(errors.New("harness: the launcher has sent no listener"), err)
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

// fileOperation is false for a call on a socket, a pipe or memory, and for a process that has ended.
func (n *notification) fileOperation() (FileOperation, bool) {
	call := fileCalls[uint32(n.call)]
	name := ""
	if call.named {
		name = n.text(n.arguments[call.descriptor+1])
	}
	if filepath.IsAbs(name) {
		return FileOperation{call.name, filepath.Clean(name)}, true
	}
	link := fmt.Sprintf("/proc/%d/fd/%d", n.thread, int32(n.arguments[call.descriptor]))
	if int32(n.arguments[call.descriptor]) == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", n.thread)
	}
	base, err := os.Readlink(link)
	base = strings.TrimSuffix(base, " (deleted)")
	return FileOperation{call.name, filepath.Join(base, name)}, err == nil && filepath.IsAbs(base)
}

// text reads a C string from the memory of the calling thread.
func (n *notification) text(address uint64) string {
	buffer := make([]byte, unix.PathMax)
	local := unix.Iovec{Base: unsafe.SliceData(buffer), Len: unix.PathMax}
	remote := unix.RemoteIovec{Base: uintptr(address), Len: unix.PathMax}
	_, _ = unix.ProcessVMReadv(int(n.thread), []unix.Iovec{local}, []unix.RemoteIovec{remote}, 0) // "" if it has ended
	text, _, _ := bytes.Cut(buffer, []byte{0})
	return string(text)
}
