package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// serveDNS answers one query in TCP framing: NXDOMAIN, or 127.0.0.1 if the name exists.
func serveDNS(conn net.Conn, exists bool) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	query := make([]byte, length)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}
	const header, responseCode, responseCount, typeA = 12, 3, 7, 1
	nameEnd := header + bytes.IndexByte(query[header:], 0) + 1
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:nameEnd+4]...)
	if !exists {
		reply[responseCode] |= 3
	} else if binary.BigEndian.Uint16(query[nameEnd:]) == typeA {
		reply[responseCount] = 1
		reply = append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1)
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
}

func TestPeerNameResolvesLate(t *testing.T) {
	t.Parallel()
	var exists atomic.Bool
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serveDNS(far, exists.Load())
		return near, nil
	}}
	a, b := startNode(t, 1, func(c *Config) { c.Dial.Resolver = resolver }), startNode(t, 2)
	b.know(a.self)
	a.know(memberAt(2, strings.Replace(b.self.PeerURLs[0], "127.0.0.1", "etcd-1.test", 1)))
	a.waitLog(t, `"host":"etcd-1.test"`)
	exists.Store(true)
	a.waitReached(t, 2, true)
}

func TestUnixSocketPeer(t *testing.T) {
	t.Chdir(t.TempDir())
	l, err := net.Listen("unix", "peer:2380")
	must(t, err)
	// The local address applies to TCP only.
	a := startNode(t, 1, func(c *Config) { c.Dial.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} })
	b := startNode(t, 2)
	served := make(chan error, 1)
	go func() { served <- b.Serve(l, nil) }()
	b.know(a.self)
	a.know(memberAt(2, "unix://peer:2380"))
	a.waitReached(t, 2, true)
	must(t, b.Stop(testContext(t)))
	must(t, <-served)
}
