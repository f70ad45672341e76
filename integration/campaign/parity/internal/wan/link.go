// Package wan connects network namespaces through emulated links. Each host has a TUN device, and this process routes
// the IP packets between them, so the programs under test meet the kernel's real TCP under delay and loss. It needs no
// netem and no firewall, and no host has a route to anything else.
package wan

import (
	"encoding/binary"
	"math/rand/v2"
	"time"
)

// queueTime is how much traffic waits in front of a slow link before packets are dropped.
const queueTime = 250 * time.Millisecond

// Conditions describe one direction of a link. The zero value is a perfect link.
type Conditions struct {
	// Delay is the one-way latency. Up to Jitter is added to each packet, which never overtakes another.
	Delay, Jitter time.Duration
	// Loss is the share of packets that are dropped. Cut drops all.
	Loss float64
	Cut  bool
	// BitsPerSecond is the bandwidth; 0 is unlimited.
	BitsPerSecond int
	// BlockedPort is a TCP port to which nothing is delivered, as behind a firewall.
	BlockedPort uint16
	// IdleLimit is when a middlebox forgets a silent TCP connection. It drops that connection's packets from then on.
	IdleLimit time.Duration
}

// link decides the fate of the packets in one direction.
type link struct {
	Conditions
	random *rand.Rand
	// sentAt is when the last packet has left the queue, and arrivesAt when it arrives.
	sentAt, arrivesAt time.Time
	// bytes counts what was delivered.
	bytes int64
	// flows is shared with the opposite direction.
	flows map[flow]*flowState
}

// flow names a TCP connection between two given hosts by its ports, the lower one first.
type flow [2]uint16

type flowState struct {
	seen      time.Time
	forgotten bool
}

// segment is what a firewall reads of a TCP packet.
type segment struct {
	from, to uint16
	opens    bool
}

// parseTCP reads the header of a TCP segment in an IPv4 packet.
func parseTCP(packet []byte) (s segment, ok bool) {
	const protocolTCP, headerBytes, synOrAck, syn = 6, 20, 0x12, 0x02
	tcp := packet[min(int(packet[0]&0x0f)*4, len(packet)):]
	if packet[9] != protocolTCP || len(tcp) < headerBytes {
		return s, false
	}
	return segment{binary.BigEndian.Uint16(tcp), binary.BigEndian.Uint16(tcp[2:]), tcp[13]&synOrAck == syn}, true
}

// admit returns when an IPv4 packet that is sent now arrives, or false if it does not.
func (l *link) admit(now time.Time, packet []byte) (time.Time, bool) {
	if s, ok := parseTCP(packet); ok && (s.to == l.BlockedPort || !l.remembers(now, s)) {
		return now, false
	}
	if l.Cut || l.Loss > 0 && l.random.Float64() < l.Loss {
		return now, false
	}
	sent := now
	if l.BitsPerSecond > 0 {
		if l.sentAt.Sub(now) > queueTime {
			return now, false
		}
		sent = later(now, l.sentAt).Add(time.Duration(len(packet)) * 8 * time.Second / time.Duration(l.BitsPerSecond))
	}
	arrives := sent.Add(l.Delay)
	if l.Jitter > 0 {
		arrives = arrives.Add(time.Duration(l.random.Int64N(int64(l.Jitter))))
	}
	l.sentAt, l.arrivesAt = sent, later(arrives, l.arrivesAt)
	l.bytes += int64(len(packet))
	return l.arrivesAt, true
}

// remembers reports whether the middlebox still knows the segment's connection. One that it has forgotten stays dead
// when the middlebox is gone.
func (l *link) remembers(now time.Time, s segment) bool {
	key := flow{min(s.from, s.to), max(s.from, s.to)}
	state := l.flows[key]
	if state == nil || s.opens {
		state = &flowState{seen: now}
		l.flows[key] = state
	}
	state.forgotten = state.forgotten || l.IdleLimit > 0 && now.Sub(state.seen) > l.IdleLimit
	state.seen = now
	return !state.forgotten
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
