package process

import (
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

func TestBudgetFor_MatchesTheDesign(t *testing.T) {
	design, err := os.ReadFile("../../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`\| 1/(\d+) \| (\d+) MiB \| (\d+) MiB \|`).FindAllStringSubmatch(string(design), -1)
	parts := func(limit int64) []int64 {
		b := BudgetFor(limit)
		return []int64{b.Unwritten, b.raftLog, b.raftBacklog, b.proposals, b.WatchQueues}
	}
	for _, limit := range []int64{0, 115 << 20, 160 << 20, 400 << 20, 1 << 30, math.MaxInt64} {
		var want []int64
		for _, row := range rows {
			var n [3]int64
			for i := range n {
				if n[i], err = strconv.ParseInt(row[i+1], 10, 64); err != nil {
					t.Fatal(err)
				}
			}
			want = append(want, min(max(limit/n[0], n[1]<<20), n[2]<<20))
		}
		if got := parts(limit); !slices.Equal(got, want) {
			t.Errorf("limit %d: %d, but DESIGN.md says %d", limit, got, want)
		}
		if got := BudgetFor(limit).ValueCache; got != limit/12 {
			t.Errorf("limit %d: a cache of %d", limit, got)
		}
	}
	if !slices.Equal(parts(6<<30), parts(math.MaxInt64)) {
		t.Error("a limit of 6 GiB still lowers a default")
	}
}
