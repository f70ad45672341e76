package parity

import (
	"math/rand/v2"
	"slices"
)

// The kinds of crowd, by what they hold. README.md says what each does.
var (
	connectionCrowds = []string{"json", "grpc", "probes", "silent"}
	callCrowds       = []string{
		"streams", "watches", "json-streams", "renewals", "reads", "writes", "locks", "logins", "operators", "uploads",
		"downloads",
	}
	busyCrowds = []string{"one-address", "addresses", "deadlines"}
)

// Crowds returns the kinds of crowd.
func Crowds() []string { return slices.Concat(connectionCrowds, callCrowds, busyCrowds) }

// DrawCrowd returns the scenario of a seed with a crowd. Consecutive seeds take the kinds in turn. Its faults are those
// under which a server can still serve that crowd, because two servers that fail everything cannot be compared.
func DrawCrowd(seed uint64, kinds []string) Scenario {
	r := rand.New(rand.NewPCG(seed, 1))
	s := Scenario{
		Members: pick(r, []int{1, 3}), RoundTrip: pick(r, []int{0, 20}), TLS: r.IntN(3) == 0, Auth: r.IntN(4) == 0,
		Flags: "default", Load: "steady", At: pick(r, places), Crowd: kinds[seed%uint64(len(kinds))],
	}
	switch {
	case slices.Contains(connectionCrowds, s.Crowd):
		if s.TLS || r.IntN(2) == 0 { // without the limit, there are more handshakes than a run has time for
			s.Faults = []Fault{{Kind: "descriptors", Harsh: r.IntN(2) == 0}}
		}
	case slices.Contains(busyCrowds, s.Crowd):
		s.Faults = []Fault{{Kind: "cpu", Harsh: r.IntN(2) == 0}}
	case r.IntN(3) == 0:
		s.Faults = []Fault{{Kind: "syncs"}}
	}
	switch s.Crowd {
	case "json":
		s.Auth = s.Auth && !s.TLS // with both, etcd refuses JSON from a certificate that has a common name
	case "json-streams":
		s.TLS, s.Auth = true, false
	case "logins":
		s.Auth = false // the passwords would take minutes
	case "uploads", "renewals", "locks":
		s.Members = 1 // so would replicating or forwarding these
	case "watches":
		s.TLS = false // etcd would need twice the memory
	}
	if s.Members == 1 {
		s.RoundTrip, s.At = 0, "leader"
	}
	return s
}

// Incomparable returns the rows that say nothing in this scenario. A busy crowd writes more to a faster server.
func (s *Scenario) Incomparable() []Row {
	if slices.Contains(busyCrowds, s.Crowd) {
		return []Row{PeerBytes, PeakDisk}
	}
	return nil
}
