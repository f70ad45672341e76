package parity

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The kinds of fault. README.md says what each does.
var (
	networkFaults = []string{
		"latency", "jitter", "loss", "bandwidth", "firewall", "blocked-port", "one-way", "cut", "isolation",
		"middlebox", "dns", "client-link",
	}
	machineFaults = []string{"syncs", "volume", "memory", "cpu", "descriptors", "pauses"}
	events        = []string{"restart", "absence", "join", "backup", "compaction", "defragmentation"}

	// needPeers mean nothing to a single member, and needTarget nothing to all members at once.
	needPeers = []string{
		"latency", "jitter", "loss", "bandwidth", "firewall", "blocked-port", "one-way", "cut", "isolation", "dns",
		"absence",
	}
	needTarget = []string{"firewall", "blocked-port", "one-way", "cut", "absence", "backup", "compaction"}
)

// The values of a scenario's settings. One that stands twice is drawn twice as often.
var (
	sizes      = []int{1, 3, 3, 3, 3, 3, 5}
	roundTrips = []int{0, 0, 20, 60, 60, 150}
	flagSets   = []string{"default", "default", "default", "default", "patient", "eager", "frugal", "no-pre-vote"}
	loads      = []string{"steady", "steady", "steady", "steady", "idle", "bulk", "bulk", "thousands", "crowd"}
	places     = []string{"leader", "follower", "all"}
)

// electionTimeouts and tunedFlags are values of etcd's flags that operators set.
var electionTimeouts = map[string]time.Duration{"patient": 2500 * time.Millisecond, "eager": 500 * time.Millisecond}

var tunedFlags = map[string][]string{
	"frugal":      {"--snapshot-count=1000", "--max-wals=2", "--max-snapshots=2", "--quota-backend-bytes=100000000"},
	"no-pre-vote": {"--pre-vote=false"},
}

// Fault is something that goes wrong, or that an operator does.
type Fault struct {
	Kind  string
	Harsh bool
	// Target is the number of the member that it strikes, or 0 for all. Member 1 leads at first.
	Target int
}

// Scenario is a cluster, its clients, and what happens to them.
type Scenario struct {
	Members int
	// RoundTrip is the distance between the members in milliseconds, apart from any fault.
	RoundTrip int
	TLS, Auth bool
	// Flags names the tuning, Load what the clients do, and At which members they know.
	Flags, Load, At string
	// Crowd names the further clients of one member, or is empty.
	Crowd  string
	Faults []Fault
}

// Draw returns the scenario of a seed. If kinds are given, it has a fault of one of them.
func Draw(seed uint64, kinds ...string) Scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	s := Scenario{
		Members: pick(r, sizes), RoundTrip: pick(r, roundTrips), TLS: r.IntN(3) == 0, Auth: r.IntN(4) == 0,
		Flags: pick(r, flagSets), Load: pick(r, loads), At: pick(r, places),
	}
	groups := [][]string{networkFaults, networkFaults, networkFaults, machineFaults, events, events}
	want := 1 + r.IntN(3)
	if len(kinds) > 0 {
		kind := pick(r, kinds)
		if slices.Contains(needPeers, kind) {
			s.Members = max(s.Members, 3)
		}
		s.addFault(r, kind)
	}
	for len(s.Faults) < want {
		s.addFault(r, pick(r, pick(r, groups)))
	}
	if s.Members == 1 {
		s.RoundTrip, s.At = 0, "leader"
	}
	return s
}

func pick[T int | string | []string](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// addFault adds a fault of the kind unless the scenario cannot have it.
func (s *Scenario) addFault(r *rand.Rand, kind string) {
	f := Fault{Kind: kind, Harsh: r.IntN(2) == 0, Target: r.IntN(min(s.Members, 3) + 1)}
	if f.Target == 0 && slices.Contains(needTarget, kind) {
		f.Target = min(s.Members, 2)
	}
	if s.allows(f) == nil {
		s.Faults = append(s.Faults, f)
	}
}

// allows returns why the scenario cannot have another fault, or nil.
func (s *Scenario) allows(f Fault) error {
	switch {
	case !KnownFault(f.Kind):
		return errors.New("no such setting or fault")
	case s.Has(f.Kind):
		return errors.New("it stands twice")
	case f.Target < 0 || f.Target > s.Members || f.Target == 0 && slices.Contains(needTarget, f.Kind):
		return fmt.Errorf("it needs a member from @1 to @%d", s.Members)
	case s.Members == 1 && slices.Contains(needPeers, f.Kind):
		return errors.New("it needs several members")
	case slices.Contains(events, f.Kind) && slices.ContainsFunc(events, s.Has):
		return errors.New("a scenario has one event")
	case f.Kind == "volume" && s.Has("memory") || f.Kind == "memory" && s.Has("volume"):
		return errors.New("a small volume is a tmpfs, which would count as memory")
	case f.Kind == "cpu" && s.Has("memory") || f.Kind == "memory" && s.Has("cpu"):
		return errors.New("a scenario has one cgroup, for cpu or for memory")
	}
	return nil
}

// KnownFault reports whether there is a fault of that kind.
func KnownFault(kind string) bool {
	return slices.Contains(slices.Concat(networkFaults, machineFaults, events), kind)
}

// Has reports whether the scenario has a fault of the kind.
func (s *Scenario) Has(kind string) bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Kind == kind })
}

// ElectionTimeout returns that of every member.
func (s *Scenario) ElectionTimeout() time.Duration {
	return cmp.Or(electionTimeouts[s.Flags], time.Second)
}

// Args returns the tuned flags of every member.
func (s *Scenario) Args() []string {
	if ms := electionTimeouts[s.Flags].Milliseconds(); ms != 0 {
		return []string{fmt.Sprint("--election-timeout=", ms), fmt.Sprint("--heartbeat-interval=", ms/10)}
	}
	return tunedFlags[s.Flags]
}

// String returns the text that Parse reads.
func (s *Scenario) String() string {
	words := []string{
		fmt.Sprintf("members=%d,rtt=%d,flags=%s,load=%s,at=%s", s.Members, s.RoundTrip, s.Flags, s.Load, s.At),
	}
	if s.Crowd != "" {
		words = append(words, "crowd="+s.Crowd)
	}
	if s.TLS {
		words = append(words, "tls")
	}
	if s.Auth {
		words = append(words, "auth")
	}
	for _, f := range s.Faults {
		word := f.Kind + "=" + level(f, "mild", "harsh")
		if f.Target != 0 {
			word += fmt.Sprint("@", f.Target)
		}
		words = append(words, word)
	}
	return strings.Join(words, ",")
}

// level returns the value for the fault's level.
func level[T ~int | ~int64 | ~float64 | ~string](f Fault, mild, harsh T) T {
	if f.Harsh {
		return harsh
	}
	return mild
}

// Parse reads a scenario such as "members=3,rtt=60,tls,firewall=harsh@2". Settings stand before faults, and have
// defaults.
func Parse(text string) (Scenario, error) {
	s := Scenario{Members: 3, Flags: "default", Load: "steady", At: "all"}
	for word := range strings.SplitSeq(text, ",") {
		if err := s.set(word); err != nil {
			return s, fmt.Errorf("%q in the scenario: %w", word, err)
		}
	}
	if s.Crowd == "json-streams" && !s.TLS {
		return s, errors.New("crowd=json-streams needs tls")
	}
	return s, nil
}

func (s *Scenario) set(word string) (err error) {
	name, value, _ := strings.Cut(word, "=")
	switch {
	case word == "tls":
		s.TLS = true
	case word == "auth":
		s.Auth = true
	case name == "members" && len(s.Faults) > 0:
		err = errors.New("it must stand before the faults")
	case name == "members":
		s.Members, _ = strconv.Atoi(value)
		err = oneOf(value, []string{"1", "3", "5"})
	case name == "rtt":
		if s.RoundTrip, err = strconv.Atoi(value); err != nil || s.RoundTrip < 0 {
			err = errors.New("want a number of milliseconds")
		}
	case name == "flags":
		s.Flags, err = value, oneOf(value, flagSets)
	case name == "load":
		s.Load, err = value, oneOf(value, loads)
	case name == "crowd":
		s.Crowd, err = value, oneOf(value, Crowds())
	case name == "at":
		s.At, err = value, oneOf(value, places)
	default:
		err = s.setFault(name, value)
	}
	return err
}

func (s *Scenario) setFault(kind, value string) (err error) {
	strength, target, aimed := strings.Cut(value, "@")
	f := Fault{Kind: kind, Harsh: strength == "harsh"}
	if aimed {
		if f.Target, err = strconv.Atoi(target); err != nil {
			return errors.New("want a member's number after @")
		}
	}
	if err := s.allows(f); err != nil {
		return err
	}
	s.Faults = append(s.Faults, f)
	return oneOf(strength, []string{"mild", "harsh"})
}

func oneOf(value string, allowed []string) error {
	if !slices.Contains(allowed, value) {
		return fmt.Errorf("want one of %s", strings.Join(slices.Compact(slices.Clone(allowed)), ", "))
	}
	return nil
}
