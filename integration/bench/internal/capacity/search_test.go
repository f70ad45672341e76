//go:build slow

package capacity

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

// finish runs a search against a server that serves every size up to capacity.
func finish(s search, capacity int) (_ search, trials int) {
	for size := s.next(); size > 0 && trials < 100; size = s.next() {
		s = s.after(size, size <= capacity)
		trials++
	}
	return s, trials
}

func TestSearch_FindsEveryCapacityToATenth(t *testing.T) {
	const limit = 2000
	for _, first := range []int{1, 9, 500, 3000} {
		for _, factor := range []float64{precision, factorMax} {
			for capacity := range limit + 10 {
				s, trials := finish(search{first: first, limit: limit, factor: factor}, capacity)
				want := min(capacity, limit)
				if s.served > want || float64(s.served)*precision < float64(want) || trials > 20 {
					t.Fatalf("capacity %d from %d: %+v after %d trials", capacity, first, s, trials)
				}
			}
		}
	}
}

func TestSearch_TakesTwoTrialsAfterAGoodGuess(t *testing.T) {
	for _, c := range []struct {
		s              search
		capacity, want int
	}{
		{search{first: 1000, limit: 9000, factor: precision}, 1050, 1000},
		{search{first: 1000, limit: 9000, factor: precision}, 950, 910},
		{search{first: 1000, limit: 2000, factor: factorMax}, 5000, 2000},
	} {
		if s, trials := finish(c.s, c.capacity); s.served != c.want || trials != 2 {
			t.Errorf("capacity %d: %+v after %d trials, want %d after 2", c.capacity, s, trials, c.want)
		}
	}
}

func TestTable_MarksLossesAndLimits(t *testing.T) {
	rows, err := chooseRows("json, lists-256")
	if err != nil {
		t.Fatal(err)
	}
	text := table(rows, []results{
		{harness.Troupe: {800, 84, errored}, harness.Etcd: {1000, 250, killed}},
		{harness.Troupe: {2000, 500, untried}, harness.Etcd: {1000, 990, killed}},
		{harness.Etcd: {0, 0, killed}},
	}, harness.Etcd, 1)
	want := `| JSON watches | 256 | **800** | 1000 | 84 / 250 | errors / killed |
| JSON watches | 1024 | at least 2000 | 1000 | 500 / 990 | - / killed |
| lists of 8 MB on slow links | 256 | - | 0 | - / - | - / killed |
`
	if !strings.HasSuffix(text, want) {
		t.Errorf("got\n%s\nwant it to end with\n%s", text, want)
	}
	if _, err := chooseRows("json-512"); err == nil {
		t.Error("an unknown row was accepted")
	}
}
