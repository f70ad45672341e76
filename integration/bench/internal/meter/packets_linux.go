package meter

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// PacketsSent counts the TCP segments with data that a child process has sent on its open IPv4 connections from or to
// one of these ports. It needs Linux 5.6.
func PacketsSent(pid int, ports []int) (int64, error) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, fmt.Errorf("open process %d: %w", pid, err)
	}
	defer func() { _ = unix.Close(process) }()
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	descriptors, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	var sum int64
	for _, descriptor := range descriptors {
		// Closing a copy of another kind of file could release a lock.
		if target, _ := os.Readlink(dir + descriptor.Name()); !strings.HasPrefix(target, "socket:") {
			continue
		}
		number, err := strconv.Atoi(descriptor.Name())
		if err != nil {
			return 0, err
		}
		socket, err := unix.PidfdGetfd(process, number, 0)
		if errors.Is(err, unix.EBADF) {
			continue // closed meanwhile
		}
		if err != nil {
			return 0, fmt.Errorf("copy a socket of process %d: %w", pid, err)
		}
		sum += sentOn(socket, ports)
		_ = unix.Close(socket)
	}
	return sum, nil
}

// sentOn returns 0 for a socket that is not a connection with one of the ports.
func sentOn(socket int, ports []int) int64 {
	hasPort := func(address unix.Sockaddr, _ error) bool {
		inet, is := address.(*unix.SockaddrInet4)
		return is && slices.Contains(ports, inet.Port)
	}
	if !hasPort(unix.Getsockname(socket)) && !hasPort(unix.Getpeername(socket)) {
		return 0
	}
	info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return int64(info.Data_segs_out)
}
