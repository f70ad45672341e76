package rawsocket

import "net"

// Listener applies Wrap to each connection that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	plain, err := l.Listener.Accept()
	return Wrap(plain), err
}
