package wan

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

const (
	// packetBytesMax is Ethernet's MTU, on which the cost of a lost packet and of TCP's slow start depend.
	packetBytesMax = 1500
	// packetsInFlightMax bounds what one link holds: 100 Mbit/s for a second.
	packetsInFlightMax = 8192
)

// Host is the number of a host, from 1 to 254.
type Host byte

// Address returns the host's address. It is a loopback address, so it means nothing outside the namespaces.
func (h Host) Address() netip.Addr { return netip.AddrFrom4([4]byte{127, 77, 0, byte(h)}) }

// Alias returns one of 32,768 further loopback addresses of the host. Packets are routed by their last byte.
func (h Host) Alias(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 128 | byte(n>>8), byte(n), byte(h)})
}

// Network is a set of hosts with a link from each to each. It lives as long as the process, and is safe for concurrent
// use.
type Network struct {
	// MTU may be changed before the first host is added.
	MTU int

	seed  uint64
	mu    sync.Mutex
	wires map[[2]Host]*wire
	hosts map[Host]io.Writer
}

// wire is a link with the packets that are on their way.
type wire struct {
	link
	packets chan delivery
}

type delivery struct {
	packet []byte
	at     time.Time
}

// New returns a network without hosts. The seed decides about loss and jitter.
func New(seed uint64) *Network {
	return &Network{MTU: packetBytesMax, seed: seed, wires: map[[2]Host]*wire{}, hosts: map[Host]io.Writer{}}
}

// Change changes the conditions from one host to another.
func (n *Network) Change(from, to Host, change func(*Conditions)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.wires[[2]Host{from, to}].Conditions)
}

// Bytes returns how much was delivered from one host to another, headers and retransmissions included.
func (n *Network) Bytes(from, to Host) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wires[[2]Host{from, to}].bytes
}

// attach links a host's device with all others.
func (n *Network) attach(h Host, device io.ReadWriter) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other, otherDevice := range n.hosts {
		flows := map[flow]*flowState{}
		n.connect(h, other, otherDevice, flows)
		n.connect(other, h, device, flows)
	}
	n.hosts[h] = device
	go n.route(h, device)
}

func (n *Network) connect(from, to Host, device io.Writer, flows map[flow]*flowState) {
	random := rand.New(rand.NewPCG(n.seed, uint64(from)<<8|uint64(to)))
	w := &wire{link{random: random, flows: flows}, make(chan delivery, packetsInFlightMax)}
	n.wires[[2]Host{from, to}] = w
	go func() {
		for d := range w.packets {
			time.Sleep(time.Until(d.at))
			_, _ = device.Write(d.packet) // a failure is a lost packet
		}
	}()
}

// route passes on what a host sends.
func (n *Network) route(from Host, device io.Reader) {
	const headerBytes, version = 20, 4
	buffer := make([]byte, n.MTU)
	for {
		size, err := device.Read(buffer)
		if err != nil {
			return
		}
		if size < headerBytes || buffer[0]>>4 != version {
			continue
		}
		n.mu.Lock()
		if w := n.wires[[2]Host{from, Host(buffer[headerBytes-1])}]; w != nil && len(w.packets) < cap(w.packets) {
			if at, ok := w.admit(time.Now(), buffer[:size]); ok {
				w.packets <- delivery{bytes.Clone(buffer[:size]), at}
			}
		}
		n.mu.Unlock()
	}
}
