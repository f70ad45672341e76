//go:build long

package doublefaults

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"troupe/integration/clustertest"
)

const (
	walFirstIndex = "troupe_wal_first_index"
	walLastIndex  = "troupe_wal_last_index"
	commitIndex   = "etcd_server_proposals_committed_total"
	firstSegment  = "member/wal/0000000000000000-0000000000000000.wal"
)

// conditionHolds reports whether a majority runs, and a sound database can be brought up to date. An error means that
// it cannot tell yet.
func (r *round) conditionHolds(ctx context.Context) (bool, error) {
	sound := r.soundRunning()
	switch {
	case len(sound) >= r.majority():
		return true, nil
	case !r.damaged.Running() && !r.crashed && r.mustStay():
		r.t.Fatalf("the damaged member has left, although the quorum needs it:\n%s", r.damaged.Log().Ending())
	case !r.damaged.Running() || len(sound)+1 < r.majority():
		return false, nil
	case r.sound[0].Running() || !r.walMayHaveGap():
		return true, nil
	}
	first, err := gauge(ctx, r.damaged, walFirstIndex)
	if err != nil {
		return false, err
	}
	for _, m := range sound {
		commit, err := gauge(ctx, m, commitIndex)
		if err != nil || first <= commit+1 {
			return err == nil, err
		}
	}
	return false, nil
}

// walMayHaveGap reports whether the damaged member has purged a segment or taken a leader's snapshot. The member's own
// account of its WAL counts only then.
func (r *round) walMayHaveGap() bool {
	_, err := os.Stat(filepath.Join(r.damaged.Dir, firstSegment))
	return err != nil || r.damaged.Log().Contains("receiving database snapshot")
}

// gauge reads a metric of a member that may be starting or leaving.
func gauge(ctx context.Context, m *clustertest.Member, name string) (float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	response, err := m.HTTPClient().Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(page)
	if match == nil {
		return 0, fmt.Errorf("%s has no %s", m, name)
	}
	return strconv.ParseFloat(string(match[1]), 64)
}
