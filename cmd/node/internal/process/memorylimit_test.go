package process

import "testing"

func TestMemoryFacts_Limit(t *testing.T) {
	const machine = 10_000 * mebibyte
	in := func(limit, others int64) allowance {
		return allowance{limit: limit * mebibyte, others: others * mebibyte}
	}
	tmpfs := in(1000, 400)
	tmpfs.pinned = tmpfs.others
	for name, c := range map[string]struct {
		goLimit                         int64
		container                       allowance
		shared                          bool
		source                          string
		steering, enforced, capacityMax int64
	}{
		"a machine":                          {0, in(0, 0), false, fromMachine, 9000, 9000, 9000},
		"a container":                        {0, in(1000, 0), false, fromContainer, 900, 900, 900},
		"a container above the machine":      {0, in(20_000, 0), false, fromMachine, 9000, 9000, 9000},
		"a container with a tmpfs":           {0, tmpfs, false, fromContainer, 540, 540, 900},
		"GOMEMLIMIT above the container":     {4000, in(1000, 0), false, fromContainer, 900, 900, 900},
		"GOMEMLIMIT in a container":          {100, in(1000, 0), false, fromGo, 100, 900, 900},
		"GOMEMLIMIT on a machine":            {100, in(0, 0), false, fromGo, 100, 9000, 9000},
		"a neighbour":                        {0, in(1000, 400), false, fromContainer, 540, 900, 900},
		"a neighbour that takes all":         {0, in(1000, 990), false, fromContainer, 100, 900, 900},
		"a host without a limit":             {0, in(1000, 0), true, fromContainer, 450, 450, 450},
		"a host with a limit":                {800, in(1000, 0), true, fromGo, 800, 900, 900},
		"a host with a limit, and a sibling": {900, in(1000, 100), true, fromContainer, 810, 900, 900},
	} {
		facts := memoryFacts{goLimit: c.goLimit * mebibyte, machine: machine, container: c.container, shared: c.shared,
			live: 80 * mebibyte}
		if c.goLimit == 0 {
			facts.goLimit = noLimit
		}
		got := facts.limit()
		if got.source != c.source || got.steering != c.steering*mebibyte || got.enforced != c.enforced*mebibyte ||
			got.capacityMax != c.capacityMax*mebibyte {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestMemoryFacts_AFullContainerLeavesTheLeastThatCanRun(t *testing.T) {
	got := memoryFacts{goLimit: noLimit, machine: noLimit, container: allowance{1 << 30, 2 << 30, 2 << 30}}.limit()
	if got.available != availableMin || got.steering != usable(availableMin) {
		t.Errorf("%+v", got)
	}
}

func TestMemoryLimit_GosLimitRefusesNoProposal(t *testing.T) {
	limit := memoryFacts{goLimit: 100 * mebibyte, machine: 1 << 40}.limit()
	want := BudgetFor(100 * mebibyte)
	want.proposals = BudgetFor(noLimit).proposals
	if got := limit.Budget(); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestLeftForCache_LacksTheHeapAndIgnoresGosLimit(t *testing.T) {
	limit := memoryFacts{goLimit: 1, machine: noLimit, container: allowance{limit: 1100 << 20, others: 100 << 20}}.limit()
	if left := limit.leftForCache(measurement{objects: 40 << 20, free: 10 << 20}); left != 900<<20 {
		t.Errorf("%d bytes are left", left)
	}
}

func TestMemoryFacts_OnlyALimitThatKillsBoundsTheState(t *testing.T) {
	for name, c := range map[string]struct {
		facts memoryFacts
		want  int64
	}{
		"a container":      {memoryFacts{goLimit: noLimit, container: allowance{limit: 1 << 30}}, 790},
		"with GOMEMLIMIT":  {memoryFacts{goLimit: 1 << 20, container: allowance{limit: 1 << 30}}, 790},
		"a tiny container": {memoryFacts{goLimit: noLimit, container: allowance{limit: 64 << 20}}, 64},
		"a host program":   {memoryFacts{container: allowance{limit: 1 << 30}, shared: true}, noLimit / mebibyte},
	} {
		c.facts.machine = noLimit
		if got := c.facts.limit().stateMax / mebibyte; got != c.want {
			t.Errorf("%s: %d MiB, want %d", name, got, c.want)
		}
	}
}
