package conn

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDetect_WaitsForTheFirstByteButNotForTheRest(t *testing.T) {
	for input, served := range map[string]bool{"GET /health": true, "PRI ": false} {
		synctest.Test(t, func(t *testing.T) {
			accepted, client := net.Pipe()
			p := newSet(t).NewPort(nil, PortConfig{})
			go func() {
				time.Sleep(time.Hour)
				send(t, client, input)
			}()
			if hello, err := p.detect(p.admit(accepted)); (err == nil) != served {
				t.Errorf("%q: %+v, %v", input, hello, err)
			}
		})
	}
}

func TestDetect_OutlastsRetransmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accepted, client := net.Pipe()
		p := newSet(t).NewPort(nil, PortConfig{})
		go func() {
			send(t, client, http2Hello[:4])
			time.Sleep(time.Minute)
			send(t, client, http2Hello[4:])
		}()
		if hello, err := p.detect(p.admit(accepted)); err != nil || !hello.GRPC {
			t.Errorf("%+v, %v", hello, err)
		}
	})
}
