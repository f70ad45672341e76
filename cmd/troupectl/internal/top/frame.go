package top

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/loadreport"
)

type state string

const (
	stateConnecting  state = "connecting"
	stateUp          state = "up"
	stateEtcd        state = "etcd"
	stateHidden      state = "no access"
	stateUnreachable state = "unreachable"
)

// frame holds the data for one screen of top.
type frame struct {
	Warning string            `json:"warning,omitempty"`
	Members []member          `json:"members"`
	Actors  []actor           `json:"actors"`
	Load    loadreport.Report `json:"load"`

	choice
}

type member struct {
	Name     string   `json:"name"`
	ID       string   `json:"id"`
	State    state    `json:"state"`
	Leader   bool     `json:"leader,omitempty"`
	Detail   string   `json:"detail"`
	Requests requests `json:"requests,omitzero"`

	entry           memberlist.Member
	health          health
	clusterProblems []string
	actors          []actor
	load            *loadreport.Report // nil if the member has returned no load report
	loadError       string
	fetched         time.Time
}

// requests holds a member's request rate and latency since its previous sample.
type requests struct {
	Rate *float64 `json:"per_second"`
	P50  float64  `json:"p50_seconds"`
	P99  float64  `json:"p99_seconds"`
}

type health struct {
	Healthy bool   `json:"healthy"`
	Summary string `json:"summary"`
	DBSize  int64  `json:"db_size"`
	Quota   int64  `json:"quota"`
}

func (m member) failing() bool {
	return m.State == stateUnreachable || m.State == stateUp && !m.health.Healthy
}

type actor struct {
	Member      string   `json:"member"`
	Name        string   `json:"name"`
	Kind        string   `json:"kind"`
	Condition   string   `json:"condition"`
	Fill        float64  `json:"fill"`
	BusySeconds float64  `json:"busy_seconds"`
	BusyWith    string   `json:"busy_with"`
	Rate        *float64 `json:"handled_per_second"`
	Lanes       []lane   `json:"lanes"`
	Jobs        []job    `json:"jobs,omitempty"`
}

type lane struct {
	Lane     string  `json:"lane"`
	Policy   string  `json:"policy"`
	Depth    int64   `json:"depth"`
	Bound    int64   `json:"bound"`
	Fill     float64 `json:"fill"`
	Rejected uint64  `json:"rejected"`
	Dropped  uint64  `json:"dropped"`
	Resynced uint64  `json:"resynced"`
}

// blank returns the member without any fetched data.
func (m member) blank(s state, detail string) member {
	return member{Name: m.entry.Name, ID: m.entry.ID, State: s, Detail: detail, entry: m.entry}
}

// key identifies a member by its ID, name, learner flag and endpoints. A member for which any of these has changed
// counts as a new member.
func (m member) key() string {
	return fmt.Sprintf("%s %q %t %q", m.ID, m.Name, m.entry.Learner, slices.Sorted(slices.Values(m.entry.Endpoints)))
}

func (f *frame) index(m member) int {
	return slices.IndexFunc(f.Members, func(other member) bool { return other.key() == m.key() })
}

// setMembers replaces the frame's list of members, and keeps the fetched data of the members that remain.
func (f *frame) setMembers(entries []memberlist.Member) {
	var members []member
	for _, entry := range entries {
		m := member{entry: entry}.blank(stateConnecting, "")
		if i := f.index(m); i >= 0 {
			m = f.Members[i]
		}
		if m.entry.Given != entry.Given {
			m.entry = entry
		}
		members = append(members, m)
	}
	f.Members = members
}

func (a actor) urgency() int {
	return slices.Index([]string{"strained", "job stuck", "full", "stuck"}, a.Condition)
}

// activity returns the order of magnitude of the actor's message rate. Sorting by the exact rate would make rows swap
// places in every frame.
func (a actor) activity() float64 {
	if a.Rate == nil {
		return 0
	}
	return math.Round(math.Log10(1 + *a.Rate))
}

// rank adds up the load of all members, and merges their actors into one list with the most troubled actors first.
func (f *frame) rank() {
	f.sumLoad()
	f.Actors = []actor{}
	for _, m := range f.Members {
		for _, a := range m.actors {
			a.Member = m.Name
			f.Actors = append(f.Actors, a)
		}
	}
	slices.SortStableFunc(f.Actors, func(a, b actor) int {
		return cmp.Or(b.urgency()-a.urgency(), b.longJobs()-a.longJobs(), cmp.Compare(b.Fill, a.Fill),
			cmp.Compare(b.activity(), a.activity()), cmp.Compare(a.Name, b.Name))
	})
	rows := [...]int{len(f.Actors), len(f.Load.Clients), len(f.Load.Connections), len(f.Load.Prefixes), len(f.Actors)}
	f.scrolled = min(f.scrolled, max(rows[f.view]-1, 0))
}
