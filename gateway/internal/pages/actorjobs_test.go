package pages

import (
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/actors"
	"troupe/proto"
)

// pictureWithJobs has an actor with a stuck job, one with a long job that moves, and one with a stuck turn and job.
func pictureWithJobs(int) *actors.Picture {
	now := time.Unix(1000, 0)
	job := func(name string, age, silent, stuckAfter time.Duration) []actors.JobStats {
		return []actors.JobStats{{Name: name, Since: now.Add(-age), Progressed: now.Add(-silent), StuckAfter: stuckAfter}}
	}
	p := &actors.Picture{At: now, Actors: []actors.Stats{
		{Name: "archive", Jobs: job("<upload>", 90*time.Second, 40*time.Second, 30*time.Second)},
		{Name: "backend", Jobs: job("hash", 5*time.Minute, time.Second, 30*time.Second)},
		{Name: "member", Jobs: job("watch", 10*time.Minute, 10*time.Minute, actors.Never)},
		{Name: "store", Jobs: job("copy", time.Minute, time.Minute, time.Second), BusySince: now.Add(-time.Minute)},
	}}
	for i := range p.Actors {
		a := &p.Actors[i]
		a.Kind, a.Lanes = a.Name, []actors.LaneStats{{Bound: actors.Bound{Messages: 8, Bytes: 8}}}
		sums := actors.JobSums{Name: a.Jobs[0].Name, Started: 3, Running: 1, Since: a.Jobs[0].Since}
		if a.Jobs[0].Stuck(now) {
			sums.Stuck = 1
		}
		p.Kinds = append(p.Kinds, actors.KindStats{Kind: a.Kind, Living: 1, Worst: a.Condition(now), BusySince: a.BusySince,
			Jobs: []actors.JobSums{sums}})
	}
	return p
}

func TestDebugActors_AStuckJobIsNotAStuckTurn(t *testing.T) {
	f := newFixture(t, &fakeMember{picture: pictureWithJobs})
	v := f.selectActors("", 8, 8)
	var order, kinds []string
	for i, a := range v.Actors {
		order, kinds = append(order, a.Name+" "+a.Condition), append(kinds, v.Kinds[i].Condition)
	}
	if !slices.Equal(order, []string{"store stuck", "archive job stuck", "backend calm", "member calm"}) ||
		!slices.Equal(kinds, []string{"job stuck", "calm", "calm", "stuck"}) {
		t.Fatalf("the actors are %q, and their kinds %q", order, kinds)
	}
	if v.Totals != (totalsView{Actors: 4, Stuck: 1, StuckJobs: 2}) || !v.Health.Healthy {
		t.Errorf("the totals are %+v, and the health is %+v", v.Totals, v.Health)
	}
	if got := v.Actors[1].Jobs[0]; got != (jobView{"<upload>", 90, 40, 30, true}) {
		t.Errorf("the stuck job is %+v", got)
	}
	if got := v.Actors[3].Jobs[0]; got != (jobView{"watch", 600, 600, 0, false}) {
		t.Errorf("the job that is never stuck is %+v", got)
	}
	if got := v.Kinds[0].Jobs[0]; got != (jobSumsView{"<upload>", 3, 1, 1, 90}) {
		t.Errorf("the sums are %+v", got)
	}
}

func TestDebugActors_ShowsJobsInEveryForm(t *testing.T) {
	f := newFixture(t, &fakeMember{picture: pictureWithJobs})
	_, text := get(t, f, "/debug/actors")
	_, json := get(t, f, "/debug/actors?format=json")
	page, _, _ := strings.Cut(f.page(t, "/debug/actors"), "<script")
	for form, parts := range map[string][]string{
		text: {"archive (job stuck)", "job \"hash\" of backend: running for 5m0s\n",
			`job "<upload>" of archive: running for 1m30s; STUCK: no progress for 40s`},
		json: {`"jobs":[{"name":"hash","age_seconds":300,"silent_seconds":1,"stuck_after_seconds":30,"stuck":false}]`},
		page: {"<h3>archive has a stuck job</h3>", `"&lt;upload&gt;" has run for 1m30s, with no progress for 40s.`,
			`<td>backend</td><td class="left">hash</td><td>5m0s</td>`, "<h3>store is stuck</h3>"},
	} {
		for _, part := range parts {
			if !strings.Contains(form, part) {
				t.Errorf("no %s in\n%s", part, form)
			}
		}
	}
	out, err := getPicture(t, f.conn, &proto.IntrospectRequest{Kind: "archive"})
	if err != nil || out.Actors[0].Jobs[0].SilentSeconds != 40 || out.Kinds[0].Jobs[0].Stuck != 1 {
		t.Errorf("Introspect gives %v, %v", out, err)
	}
}
