package harness

import (
	"fmt"
	"os/exec"
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A slow disk is a seccomp filter that makes the kernel ask this process before each sync and fallocate of the server.
// That works for any program, needs no privileges, and leaves all other system calls at full speed.

// notification and verdict are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	notification struct {
		id        uint64
		thread    uint32
		_         [4]byte
		call      int32
		_         [12]byte
		arguments [6]uint64
	}
	verdict struct {
		id    uint64
		_     [8]byte
		errno int32 // negative
		flags uint32
	}
)

// listenPollMillis is how soon the listener notices that the server has exited.
const listenPollMillis = 100

// start starts the command with its syncs under d's control until exited is closed.
func (d *slowDisk) start(cmd *exec.Cmd, exited <-chan struct{}) error {
	started := make(chan error)
	go func() {
		// The child inherits the filter from this thread, on which nothing else may run afterwards.
		runtime.LockOSThread()
		if listener, err := filterCalls(unix.SYS_FALLOCATE, unix.SYS_FSYNC, unix.SYS_FDATASYNC); err != nil {
			started <- fmt.Errorf("%w: %w", ErrNoSlowDisk, err)
		} else {
			err = cmd.Start()
			if started <- err; err == nil {
				d.listen(listener, exited)
			}
			_ = unix.Close(listener)
		}
		// Returning would end the thread, and the kernel would kill every server that it has ever started (Pdeathsig).
		select {}
	}()
	return <-started
}

// filterCalls installs a filter on the calling thread, and returns the descriptor that reports these system calls.
func filterCalls(calls ...uint32) (listener int, err error) {
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the system call
	for i, call := range calls {
		toNotify := uint8(len(calls) - i)
		program = append(program, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jt: toNotify})
	}
	program = append(program,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// As on a real disk, only a fatal signal interrupts a sync.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// listen lets each sync go on after its delay.
func (d *slowDisk) listen(listener int, exited <-chan struct{}) {
	var held sync.WaitGroup
	defer held.Wait()
	eachNotification(listener, exited, func(n notification) {
		held.Go(func() {
			var errno unix.Errno
			if n.call != unix.SYS_FALLOCATE {
				d.hold(exited)
			} else if d.full.Load() {
				errno = unix.ENOSPC
			}
			n.respond(listener, errno)
		})
	})
}

// eachNotification passes on the reported calls until no process has the filter, or exited is closed.
func eachNotification(listener int, exited <-chan struct{}, take func(notification)) {
	for {
		select {
		case <-exited:
			return
		default:
		}
		polled := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if n, _ := unix.Poll(polled, listenPollMillis); n <= 0 {
			continue
		}
		if polled[0].Revents&unix.POLLHUP != 0 {
			return
		}
		var n notification
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) == 0 { // or the call was interrupted
			take(n)
		}
	}
}

// respond fails the call with errno, or lets it go on if that is 0.
func (n *notification) respond(listener int, errno unix.Errno) {
	v := verdict{id: n.id, errno: -int32(errno)}
	if errno == 0 {
		v.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	_ = ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&v)) // fails only if the call was interrupted
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) unix.Errno {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != unix.EINTR {
			return errno
		}
	}
}
