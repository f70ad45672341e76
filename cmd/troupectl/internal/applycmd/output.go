package applycmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

// progressInterval is the time between two progress lines for a slow activity.
const progressInterval = 5 * time.Second

func (r *run) say(lines ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, line := range lines {
		fmt.Fprintln(r.out, cli.Text(line))
	}
}

func warn(w io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(w, "Warning:", cli.Text(warning))
	}
}

// warnOnce prints a warning unless the run has printed it before.
func (r *run) warnOnce(warning string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.warned, warning) {
		r.warned = append(r.warned, warning)
		warn(r.env.Err, []string{warning})
	}
}

// begin sets the activity that progress lines name from now on. An empty activity turns the progress lines off.
func (r *run) begin(activity string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if activity != r.activity || activity == "working" {
		r.activity, r.since = activity, time.Now()
	}
}

// showProgress prints a line every progressInterval while the current activity has lasted at least that long, until
// stop is called.
func (r *run) showProgress() (stop func()) {
	done := make(chan struct{})
	go func() {
		for ticks := time.Tick(progressInterval); ; {
			select {
			case <-done:
				return
			case <-ticks:
			}
			r.mu.Lock()
			if took := time.Since(r.since); r.activity != "" && took >= progressInterval {
				fmt.Fprintf(r.env.Err, "  still %s (%v)\n", cli.Text(r.activity), took.Round(time.Second))
			}
			r.mu.Unlock()
		}
	}()
	return func() { done <- struct{}{} }
}

func describe(s planner.Step) string { return describeAll([]planner.Step{s})[0] }

// describeAll returns the lines that describe the steps. Steps with the same text share one line, which begins with the
// names of their members.
func describeAll(steps []planner.Step) (lines []string) {
	var texts []string
	names := map[string][]string{}
	for _, s := range steps {
		text := s.Text()
		if names[text] == nil {
			texts = append(texts, text)
		}
		name := s.Name
		if s.Kind == planner.Stop || s.Kind == planner.Remove || s.Kind == planner.Prepare {
			name += " at " + s.Address // a revoked member and its replacement may have the same name
		}
		names[text] = append(names[text], name)
	}
	for _, text := range texts {
		lines = append(lines, strings.TrimPrefix(strings.Join(names[text], ", ")+": "+text, ": "))
	}
	return lines
}

func (r *run) printPlan(out io.Writer, title string, groups [][]planner.Step, last planner.Decision) {
	fmt.Fprintln(out, title)
	r.report.Planned = nil
	for _, steps := range groups {
		r.report.Planned = append(r.report.Planned, describeAll(steps)...)
	}
	for i, line := range r.report.Planned {
		fmt.Fprintf(out, "%3d. %s\n", i+1, cli.Text(line))
	}
	for _, note := range r.moveNotes(groups) {
		fmt.Fprintln(out, cli.Text(note))
	}
	if len(last.Problems) > 0 {
		fmt.Fprintln(out, "That will leave these problems:")
	}
	for _, problem := range last.Problems {
		fmt.Fprintln(out, "   - "+cli.Text(problem))
	}
	fmt.Fprintln(out)
}

// failure returns the problems of a decision as an error.
func (r *run) failure(d planner.Decision) error {
	if len(d.Problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(slices.Concat(d.Problems, r.adoption(d.Edits)), "\n"))
}

// adoption returns advice for an operator who has edited troupe.yaml files by hand: which lines to put into the cluster
// directory's settings files in order to keep the edits. An edit that all members have belongs in settings.yaml, if
// that file may contain the key. Any other edit belongs in the member's settings-NAME.yaml.
func (r *run) adoption(edits []planner.Edit) (text []string) {
	if len(edits) == 0 {
		return nil
	}
	byMember := map[string]planner.Settings{}
	for _, inFolder := range []bool{true, false} { // an edit on the host overrides an edit in members/NAME/
		for _, edit := range edits {
			if byMember[edit.Name] == nil {
				byMember[edit.Name] = planner.Settings{}
			}
			if edit.InFolder == inFolder {
				maps.Copy(byMember[edit.Name], edit.Settings)
			}
		}
	}
	byFile := map[string][]string{}
	for name, settings := range byMember {
		for key, value := range settings {
			file := r.dir.OwnSettingsFile(name)
			differs := func(m clusterdir.Member) bool { return byMember[m.Name][key] != value }
			if !slices.ContainsFunc(r.dir.Members, differs) && clusterdir.CheckKey(key, true) == nil {
				file = r.dir.SettingsFile()
			}
			if planner.Secret(key, value) && value != "null" {
				value = "(copy its value from troupe.yaml)"
			}
			if clusterdir.CheckKey(key, false) != nil {
				text = append(text, fmt.Sprintf("The directory cannot keep %s's %s; undo that edit.", name, key))
				continue
			}
			byFile[file] = append(byFile[file], "    "+key+": "+value)
		}
	}
	slices.Sort(text)
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		text = append(text, "To keep the edits, put these lines into "+file+", in place of any with the same key:")
		text = append(text, slices.Compact(slices.Sorted(slices.Values(byFile[file])))...)
	}
	return append(text, "To drop the edits, add --overwrite. If this is an older copy of the directory, use the newest.")
}
