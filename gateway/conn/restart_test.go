package conn

import (
	"crypto/tls"
	"io"
	"os"
	"testing"

	"troupe/gateway/internal/conntest"
)

func TestDrain_HandsOverAConnectionThatItsClientRegardsAsReady(t *testing.T) {
	certs := conntest.NewTLS(t)
	p := serve(t, &TLSListener{Listener: conntest.Listen(t), Handshake: certs.Handshake})
	conntest.Dial(t, p.addr) // stays silent
	client := tls.Client(conntest.Dial(t, p.addr), certs.Config("h2"))
	send(t, client, http2Hello)
	expect(t, client, firstSettings)
	go p.Drain(t.Context())
	served := p.grpcConns.next(t)
	if p.ctx.Err() != nil {
		t.Error("the drain ended before gRPC had adopted the connection")
	}
	if _, _, err := Credentials().ServerHandshake(served); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the drain ends", func() bool { return p.ctx.Err() != nil })
	send(t, client, emptySettings)
	expect(t, served, http2Hello+emptySettings)
}

func TestHold_AClientBeyondHalfOfTheSlotsIsServedOrTurnedAway(t *testing.T) {
	for _, turnAway := range []bool{false, true} {
		p := serve(t, conntest.Listen(t), twoConnections, func(p *Port) {
			p.cfg.Hold, p.cfg.TurnAway = make(chan struct{}), func() bool { return turnAway }
		})
		conntest.Dial(t, p.addr) // takes the first of the two slots
		client := conntest.Dial(t, p.addr)
		send(t, client, http2Hello)
		if !turnAway {
			expect(t, p.grpcConns.next(t), http2Hello)
		} else if got, err := io.ReadAll(client); len(got) > 0 || os.IsTimeout(err) {
			t.Errorf("a client that is turned away reads %q, %v", got, err)
		}
	}
}
