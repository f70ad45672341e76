package wan

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"golang.org/x/net/dns/dnsmessage"
)

const namePattern = "host%d.parity.test"

// Name returns the name that a Resolver knows the host by.
func (h Host) Name() string { return fmt.Sprintf(namePattern, h) }

// Resolver is a name server for the hosts. It lives as long as the process.
type Resolver struct {
	// Denies makes it say that no name exists, and Silent makes it answer nothing.
	Denies, Silent atomic.Bool
}

// Listen starts the name server. The host must be this process.
func (r *Resolver) Listen(self Host) error {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(self.Address(), 53)))
	if err != nil {
		return err
	}
	go func() {
		buffer := make([]byte, packetBytesMax)
		for {
			size, from, err := conn.ReadFromUDP(buffer)
			if err != nil {
				return
			}
			if response, ok := r.respond(buffer[:size]); ok {
				_, _ = conn.WriteToUDP(response, from) // a failure is a lost packet
			}
		}
	}()
	return nil
}

func (r *Resolver) respond(query []byte) ([]byte, bool) {
	var m dnsmessage.Message
	if r.Silent.Load() || m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil, false
	}
	m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil
	var h Host
	q := m.Questions[0]
	if _, err := fmt.Sscanf(q.Name.String(), namePattern, &h); err != nil || r.Denies.Load() {
		m.RCode = dnsmessage.RCodeNameError
	} else if q.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
			Body:   &dnsmessage.AResource{A: h.Address().As4()},
		}}
	}
	response, err := m.Pack()
	return response, err == nil
}
