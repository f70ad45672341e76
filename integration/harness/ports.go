package harness

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Ports come from below the kernel's ephemeral range, so that an outgoing connection never takes one between the
// moment it was found free and the moment the server listens on it.
const (
	portFirst    = 20000
	portLast     = 31999
	portTriesMax = 400
)

var errNoPort = errors.New("harness: no free port found")

// port is a reserved port of 127.0.0.1. The lock keeps other test processes away from it, also while the server on it
// is down between a kill and a restart.
type port struct {
	number int
	lock   *os.File
}

// reservePort finds a port that nobody listens on and nobody else has reserved.
func reservePort() (*port, error) { return reservePortIn(portFirst, portLast) }

func reservePortIn(first, last int) (*port, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("troupe-ports-%d", os.Getuid()))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for range min(portTriesMax, last-first+1) {
		number := first + rand.IntN(last-first+1)
		lock, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(number)), os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			return nil, err
		}
		if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			lock.Close()
			continue
		}
		if !canBind(number) {
			lock.Close()
			continue
		}
		return &port{number: number, lock: lock}, nil
	}
	return nil, errNoPort
}

// canBind does not listen: a child that another test forks meanwhile holds a copy of the socket until its exec, and a
// listening copy would keep the port busy.
func canBind(number int) bool {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(fd) }()
	syscall.CloseOnExec(fd)
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(fd, &syscall.SockaddrInet4{Port: number, Addr: [4]byte{127, 0, 0, 1}}) == nil
}

// FreeAddress reserves a loopback host:port until the test ends.
func FreeAddress(t testing.TB) string {
	t.Helper()
	p, err := reservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.release)
	return fmt.Sprintf("127.0.0.1:%d", p.number)
}

func (p *port) release() { p.lock.Close() }

func (p *port) url() string { return fmt.Sprintf("http://127.0.0.1:%d", p.number) }
