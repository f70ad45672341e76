//go:build long

package damage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"

	"troupe/integration/clustertest"
)

// outcome is how a round ended.
type outcome string

// The outcomes that pass.
const (
	// harmless: the member has restarted on its own files, and all its data is right.
	harmless outcome = "harmless"
	replaced outcome = "replaced"
	refused  outcome = "refused"
)

// The outcomes that fail. So does each guarantee that the checker finds broken. A round can have several.
const (
	// wrongResponse is about the leases, the user or the role.
	wrongResponse outcome = "WRONG ANSWER"
	// wrongSnapshot and wrongBackup: the file is malformed, or has other leases, users, roles or alarms.
	wrongSnapshot outcome = "WRONG SNAPSHOT"
	wrongBackup   outcome = "WRONG ARCHIVE"
	// spread: a member with a sound disk has caused one of those, reported damage or exited.
	spread outcome = "SPREAD"
	// stuck: the cluster is not whole again, or a sole member neither serves nor refuses.
	stuck outcome = "STUCK"
	// otherFailure is a panic, for example.
	otherFailure outcome = "OTHER FAILURE"
)

type finding struct {
	outcome outcome
	member  *clustertest.Member
}

// findings keeps the first failure of each kind at each member.
type findings struct {
	mu    sync.Mutex
	first map[finding]error
}

// report records err unless it is nil, and returns it.
func (f *findings) report(o outcome, m *clustertest.Member, err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil && f.first[finding{o, m}] == nil {
		f.first[finding{o, m}] = err
	}
	return err
}

func (f *findings) found() map[finding]error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.first)
}

// tally counts rounds by fault and outcome.
type tally struct {
	mu     sync.Mutex
	rounds map[string]int
	counts map[outcome]map[string]int
}

func newTally() *tally {
	return &tally{rounds: map[string]int{}, counts: map[outcome]map[string]int{}}
}

func (t *tally) add(f *fault, outcomes ...outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, row := range []string{f.file.name + ": " + string(f.kind), "total", "when " + string(f.moment)} {
		t.rounds[row]++
		for _, o := range outcomes {
			if t.counts[o] == nil {
				t.counts[o] = map[string]int{}
			}
			t.counts[o][row]++
		}
	}
}

func (t *tally) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	outcomes := slices.Sorted(maps.Keys(t.counts))
	fmt.Fprint(table, "\tfaults")
	for _, o := range outcomes {
		fmt.Fprint(table, "\t", o)
	}
	for _, row := range slices.Sorted(maps.Keys(t.rounds)) {
		fmt.Fprint(table, "\n", row, "\t", t.rounds[row])
		for _, o := range outcomes {
			fmt.Fprint(table, "\t", t.counts[o][row])
		}
	}
	_ = table.Flush() // a strings.Builder does not fail
	return text.String()
}
