package planner

import "testing"

// BenchmarkPlan times the plan that apply shows before it asks, for tasks that touch each of nine members.
func BenchmarkPlan(b *testing.B) {
	const members = 9
	for _, task := range []struct {
		name string
		// edit changes the directory of a running cluster. Without it, the cluster is yet to be founded.
		edit func(*trial)
	}{
		{"found", nil},
		{"setting", func(t *trial) { t.dir.settings["log-level"] = "1" }},
		{"upgrade", func(t *trial) { t.release++; t.usePackage() }},
		{"move", (*trial).moveToNewHosts},
		{"restore", func(t *trial) { t.askForRestore(); t.flags.Restore.Token = t.next("restore") }},
	} {
		b.Run(task.name, func(b *testing.B) {
			t := newTrial(1, 2*members)
			t.initialize(members)
			if task.edit != nil {
				t.finishTask()
				t.flags = Flags{}
				task.edit(t)
			}
			t.tick()
			w, _ := t.observe(t.flags)
			b.ReportAllocs()
			steps := 0
			for b.Loop() {
				groups, last := Plan(w)
				steps = 0
				for _, group := range groups {
					steps += len(group)
				}
				if steps < members || len(last.Problems) > 0 {
					b.Fatalf("the plan has %d steps, and ends with %q", steps, last.Problems)
				}
			}
			b.ReportMetric(float64(steps), "steps")
		})
	}
}
