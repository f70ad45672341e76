package parity

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestDraw_EveryScenarioCanBeReplayed(t *testing.T) {
	drawn := map[Fault]bool{}
	for seed := range uint64(2000) {
		s := Draw(seed)
		replayed, err := Parse(s.String())
		if err != nil || !reflect.DeepEqual(replayed, s) || !reflect.DeepEqual(Draw(seed), s) {
			t.Fatalf("seed %d: %s is read as %s: %v", seed, &s, &replayed, err)
		}
		for _, f := range s.Faults {
			drawn[Fault{Kind: f.Kind, Harsh: f.Harsh}] = true
		}
	}
	if want := 2 * (len(networkFaults) + len(machineFaults) + len(events)); len(drawn) != want {
		t.Errorf("%d of %d faults and levels were drawn", len(drawn), want)
	}
}

func TestDraw_HasAFaultThatWasAskedFor(t *testing.T) {
	for seed := range uint64(200) {
		if s := Draw(seed, "volume", "absence"); !s.Has("volume") && !s.Has("absence") {
			t.Fatalf("seed %d: %s", seed, &s)
		}
	}
}

func TestDrawCrowd_TakesEveryKindInTurnAndCanBeReplayed(t *testing.T) {
	const rounds = 50
	drawn := map[string]int{}
	for seed := range uint64(rounds * len(Crowds())) {
		s := DrawCrowd(seed, Crowds())
		replayed, err := Parse(s.String())
		if err != nil || !reflect.DeepEqual(replayed, s) {
			t.Fatalf("seed %d: %s is read as %s: %v", seed, &s, &replayed, err)
		}
		drawn[s.Crowd]++
	}
	for _, kind := range Crowds() {
		if drawn[kind] != rounds {
			t.Errorf("%s was drawn %d times", kind, drawn[kind])
		}
	}
}

func TestParse_NamesWhatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"lattency=mild":            "no such setting or fault",
		"latency=bad":              "want one of mild, harsh",
		"members=2":                "want one of 1, 3, 5",
		"rtt=far":                  "milliseconds",
		"cut=mild":                 "from @1 to @3",
		"cut=mild@4":               "from @1 to @3",
		"members=1,loss=mild":      "several members",
		"loss=mild@3,members=1":    "before the faults",
		"join=mild,restart=mild":   "one event",
		"memory=mild,volume=harsh": "tmpfs",
		"memory=mild,cpu=harsh":    "one cgroup",
		"crowd=large":              "want one of json",
		"crowd=json-streams":       "needs tls",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

type values = map[Row]float64

func pair(troupe, etcd values) Pair {
	return Pair{Troupe: Result{Values: troupe}, Etcd: Result{Values: etcd}}
}

func TestWorse(t *testing.T) {
	for name, c := range map[string]struct {
		troupe, etcd values
		want         []Row
	}{
		"one lease":             {values{LostLeases: 1}, values{LostLeases: 0}, []Row{LostLeases}},
		"a write lost by both":  {values{Violations: 1}, values{Violations: 1}, []Row{Violations}},
		"noise":                 {values{FailedWrites: 22}, values{FailedWrites: 20}, nil},
		"better":                {values{Elections: 0}, values{Elections: 3}, nil},
		"not measured for etcd": {values{ReadLatency: 900}, values{}, nil},
		"bytes for nothing":     {values{PeerBytes: 9000}, values{PeerBytes: 1000}, []Row{PeerBytes}},
		"bytes for more writes": {values{PeerBytes: 9000}, values{PeerBytes: 1000, FailedWrites: 100}, nil},
	} {
		if got := pair(c.troupe, c.etcd).Worse(); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestRepeated_KeepsWhatIsWorseEveryTime(t *testing.T) {
	etcd := values{LostLeases: 0, Elections: 0}
	pairs := []Pair{pair(values{LostLeases: 4, Elections: 1}, etcd), pair(values{LostLeases: 2}, etcd)}
	if got := Repeated(pairs); !slices.Equal(got, []Row{LostLeases}) {
		t.Errorf("got %q", got)
	}
}
