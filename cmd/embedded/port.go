package embedded

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"runtime"
	"syscall"
)

// port is a free loopback port. On Linux a socket stays bound to it without listening: the kernel then gives the port
// to nobody else, refuses connections while the member is stopped, and still lets the member listen. Other systems do
// not allow the last, so there the port is free until the member starts.
type port struct {
	number int
	socket *os.File // nil once released
}

func reservePort() (*port, error) {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	p := &port{socket: os.NewFile(uintptr(fd), "port reservation")}
	if p.number, err = bindAnyPort(fd); err != nil {
		return nil, errors.Join(err, p.release())
	}
	if runtime.GOOS != "linux" {
		err = p.release()
	}
	return p, err
}

func bindAnyPort(fd int) (int, error) {
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	address, ok := bound.(*syscall.SockaddrInet4)
	if !ok {
		return 0, fmt.Errorf("an IPv4 socket has an address of type %T", bound)
	}
	return address.Port, nil
}

func (p *port) urls() []url.URL {
	return []url.URL{{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", p.number)}}
}

func (p *port) release() error {
	socket := p.socket
	if socket == nil {
		return nil
	}
	p.socket = nil
	return socket.Close()
}
