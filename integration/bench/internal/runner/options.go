package runner

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"troupe/integration/harness"
	"troupe/integration/testpki"
)

// Options are the flags that the benchmarks share. The command's help describes each.
type Options struct {
	Rows, Scenario, Only, Baseline string
	Profiles, Out                  string
	Rounds, Nodes                  int
	Scale                          float64
	Length                         time.Duration
	TLS, Settle, Etcd              bool
}

// Reference returns the server that troupe is compared with.
func (o Options) Reference() harness.Kind {
	if o.Baseline != "" && !o.Etcd {
		return harness.Baseline
	}
	return harness.Etcd
}

// Kinds gives the servers that are wanted.
func (o Options) Kinds() []harness.Kind {
	all := []harness.Kind{harness.Troupe, o.Reference()}
	if o.Etcd {
		all = append(all, harness.Baseline)
	}
	return slices.DeleteFunc(all, func(k harness.Kind) bool { return o.Only != "" && k.String() != o.Only })
}

// Plan returns the plan that the flags ask for.
func (o Options) Plan(scenarios []Scenario, defaultRounds int) Plan {
	return Plan{
		Scenarios: scenarios, Kinds: o.Kinds(), Scale: o.Scale, Rounds: cmp.Or(o.Rounds, defaultRounds),
		Profiles: o.Profiles, Reference: o.Reference(), Settles: o.Settle,
	}
}

// MemberOptions returns the settings that the flags ask of every member.
func (o Options) MemberOptions(dir string) harness.Options {
	member := harness.Options{Dir: dir}
	if o.TLS {
		member.CA = testpki.NewCA("bench")
		member.TunedEtcd = true
	}
	if o.Profiles != "" {
		member.Args = []string{PprofFlag}
	}
	return member
}

// CommaList splits a flag's value and drops empty items.
func CommaList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}
