package faults

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"troupe/integration/harness"
)

// peerRelay stands in front of each peer port of a cluster, and can cut one member off without closing a connection.
type peerRelay struct {
	// unused are the listeners that no member has yet, and urls those of the others.
	unused []net.Listener
	urls   map[*harness.Server]string
	cut    atomic.Pointer[cutMember]
	ctx    context.Context
	close  context.CancelFunc
}

type cutMember struct {
	server *harness.Server
	// header is how it names itself in its requests.
	header []byte
}

func newPeerRelay(members int) (*peerRelay, error) {
	r := &peerRelay{urls: map[*harness.Server]string{}}
	r.ctx, r.close = context.WithCancel(context.Background())
	for range members {
		listener, err := new(net.ListenConfig).Listen(r.ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			r.close()
			return nil, err
		}
		context.AfterFunc(r.ctx, func() { _ = listener.Close() })
		r.unused = append(r.unused, listener)
	}
	return r, nil
}

// urlOf returns the URL that a member advertises. The first call for a member begins to relay to it.
func (r *peerRelay) urlOf(target *harness.Server) string {
	if r.urls[target] == "" {
		listener := r.unused[0]
		r.unused = r.unused[1:]
		r.urls[target] = "http://" + listener.Addr().String()
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				go r.serve(conn, target)
			}
		}()
	}
	return r.urls[target]
}

// cutOff drops all data to and from a member from now on.
func (r *peerRelay) cutOff(member *harness.Server, id uint64) {
	r.cut.Store(&cutMember{member, fmt.Appendf(nil, "X-Server-From: %x\r\n", id)})
}

func (r *peerRelay) serve(in net.Conn, target *harness.Server) {
	ctx, end := context.WithCancel(r.ctx)
	defer end()
	context.AfterFunc(ctx, func() { _ = in.Close() })
	out, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(target.PeerURL, "http://"))
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = out.Close() })
	var request atomic.Pointer[[]byte] // the latest data with a sender's name
	pass := func(from, to net.Conn) {
		defer end()
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if from == in && bytes.Contains(buffer[:n], []byte("X-Server-From:")) {
				request.Store(new(bytes.Clone(buffer[:n])))
			}
			if cut, sent := r.cut.Load(), request.Load(); cut != nil &&
				(cut.server == target || sent != nil && bytes.Contains(*sent, cut.header)) {
				<-ctx.Done()
				return
			}
			if _, failure := to.Write(buffer[:n]); err != nil || failure != nil {
				return
			}
		}
	}
	go pass(out, in)
	pass(in, out)
}
