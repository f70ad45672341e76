package revocations

import (
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"troupe/proto"
)

// cluster is the replicated state.
type cluster struct {
	t       *testing.T
	state   *proto.Revocations
	decoder Decoder
	entries int
}

// share applies the plans for a member's lists until there is none, and reports whether there was one.
func (c *cluster) share(own ...*List) (changed bool) {
	for range 20 {
		changes := Plan(c.decoder.Decode(c.state), own)
		if len(changes) == 0 {
			return changed
		}
		records := map[string]proto.RevocationRecord{}
		maps.Copy(records, c.state.All())
		for _, change := range changes {
			if c.entries++; len(change.Add) > recordBytesMax+200 {
				c.t.Fatalf("a record has %d bytes", len(change.Add))
			}
			for _, id := range change.Delete {
				delete(records, id)
			}
			if change.Add != "" {
				records[proto.RevocationID(change.Add)] = proto.RevocationRecord{Text: change.Add}
			}
		}
		c.state, changed = &proto.Revocations{Records: records}, true
	}
	c.t.Fatal("the plans do not end")
	return true
}

func (c *cluster) revoked() string {
	var serials []string
	for _, r := range c.decoder.Decode(c.state) {
		serials = append(serials, r.Serials...)
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(serials))), "")
}

// list has a serial number for each letter.
func list(number, date int64, letters string) *List {
	return &List{Signer: "ca", Number: big.NewInt(number), Date: date, Serials: strings.Split(letters, "")}
}

func with(l *List, edit func(*List)) *List {
	edit(l)
	return l
}

func TestPlan_OnlyALaterFullListTakesARevocationBack(t *testing.T) {
	for name, c := range map[string]struct {
		next *List
		want string
	}{
		"a later list":             {list(3, 30, "bc"), "bc"},
		"a later, empty list":      {list(3, 30, ""), ""},
		"an older list":            {list(1, 10, "c"), "ab"},
		"the same number":          {list(2, 30, "c"), "abc"},
		"an old copy of the CA":    {list(1, 30, "c"), "abc"},
		"a higher number, earlier": {list(3, 10, "c"), "abc"},
		"another CA":               {with(list(3, 30, "c"), func(l *List) { l.Signer = "other" }), "abc"},
		"another scope":            {with(list(3, 30, "c"), func(l *List) { l.Scope = "part" }), "abc"},
		"a delta":                  {with(list(3, 30, "c"), func(l *List) { l.Delta, l.Base = true, big.NewInt(2) }), "abc"},
		"later, without a number":  {with(list(0, 30, "b"), func(l *List) { l.Number = nil }), "b"},
	} {
		first := list(2, 20, "ab")
		shared := &cluster{t: t}
		shared.share(first)
		shared.share(c.next)
		shared.share(first) // a member that still has it
		if got := shared.revoked(); got != c.want {
			t.Errorf("%s: revoked are %q, want %q", name, got, c.want)
		}
	}
}

func TestPlan_AListThatOnlyRepeatsARevocationProtectsIt(t *testing.T) {
	shared := &cluster{t: t}
	shared.share(list(1, 10, "a"))
	shared.share(list(3, 30, "a"))
	if shared.share(list(2, 20, "")); shared.revoked() != "a" {
		t.Error("list 2 has taken back a revocation of list 3")
	}
}

func TestPlan_AnEmptyListStoresNothing(t *testing.T) {
	if shared := (&cluster{t: t}); shared.share(list(1, 10, "")) {
		t.Errorf("the records are %v", shared.state)
	}
}

func TestPlan_ALongListIsSentOnceAndLeavesFewRecords(t *testing.T) {
	l, shared := list(1, 1, ""), &cluster{t: t}
	serial := func(i int) string { return fmt.Sprintf("%032x", i) }
	for i := range 10_000 {
		l.Serials = append(l.Serials, serial(i))
	}
	shared.share(l)
	first := shared.entries
	for i := range int64(100) {
		l = &List{Signer: "ca", Number: big.NewInt(2 + i), Date: 2 + i,
			Serials: append(slices.Clone(l.Serials), serial(len(l.Serials)))}
		shared.share(l)
	}
	if first != 11 || shared.entries != first+100 || len(shared.state.All()) != 11 {
		t.Errorf("%d entries, then %d more, and %d records", first, shared.entries-first, len(shared.state.All()))
	}
}

// Members that keep different files must not undo each other's changes for ever.
func TestPlan_MembersWithAnyListsSettle(t *testing.T) {
	for seed := range uint64(5000) {
		random, shared := rand.New(rand.NewPCG(seed, 1)), &cluster{t: t}
		draw := func() *List {
			l := list(random.Int64N(4), random.Int64N(4), "")
			for _, serial := range []string{"a", "b", "c"} {
				if random.IntN(2) == 0 {
					l.Serials = append(l.Serials, serial)
				}
			}
			switch random.IntN(8) {
			case 0:
				l.Number = nil
			case 1:
				l.Scope = "part"
			case 2:
				l.Delta, l.Base = true, big.NewInt(random.Int64N(2))
			case 3:
				l.Indirect = true
			}
			return l
		}
		files := [][]*List{{draw()}, {draw()}, {draw(), draw()}, {draw(), draw()}}
		for round, changed := 0, true; changed; round++ {
			changed = false
			for _, file := range files {
				changed = shared.share(file...) || changed
			}
			if round == 10 {
				t.Fatalf("seed %d: the members do not settle", seed)
			}
		}
	}
}
