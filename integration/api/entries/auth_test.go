//go:build compat

package entries

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

const tokenSecret = "SecretOfTheToken"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The entries are written straight into the WAL, because a proposing member refuses most of what apply must refuse too.
func TestEntries_SameWALWithAuthGivesSameBuckets(t *testing.T) {
	t.Parallel()
	t.Run("etcd", func(t *testing.T) {
		compareReplays(t, harness.Etcd, authGenerator{newGenerator(cmp.Or(*seedFlag, 1)), true, true})
	})
	t.Run("etcd-3.6", func(t *testing.T) {
		compareReplays(t, harness.Etcd36, authGenerator{newGenerator(cmp.Or(*seedFlag, 2)), false, true})
	})
	t.Run("etcd-3.5", func(t *testing.T) {
		compareReplays(t, harness.Etcd35, authGenerator{newGenerator(cmp.Or(*seedFlag, 3)), false, false})
	})
}

func compareReplays(t *testing.T, kind harness.Kind, g authGenerator) {
	t.Parallel()
	steps := cmp.Or(*stepsFlag, entriesShort)
	s := harness.Start(t, harness.Options{Kind: kind})
	s.Terminate(t)
	appendCommitted(t, s.Dir, g.entries(t, steps))
	copied := filepath.Join(t.TempDir(), "copy")
	harness.CopyDir(t, s.Dir, copied)
	want := replay(t, s)
	s.Dir = copied
	s.UseKind(t, harness.Troupe)
	s.SetArgs("--warning-apply-duration=1ns")
	got := replay(t, s)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("line %d:\ntroupe: %s\netcd:   %s", i, got[i], want[i])
		}
	}
	// The fixed seeds show that the generator aims well. A drawn one can get few writes through by chance.
	if len(got) != len(want) || *seedFlag == 0 && len(want) < steps/10 {
		t.Errorf("%d lines from troupe, %d from etcd", len(got), len(want))
	}
	if log := s.Log(); !log.Contains("took too long") || log.Contains(tokenSecret) || log.Contains("QkI=") {
		t.Errorf("want slow entries logged, without tokens and password hashes:\n%s", log.Ending())
	}
}

func appendCommitted(t *testing.T, dir string, requests []*pb.InternalRaftRequest) {
	log, found, err := raftactor.OpenLog(disk.OS(), filepath.Join(dir, "member", "wal"), 0, raftactor.Memory{}, nil)
	must(t, err)
	state := found.HardState
	var entries []*raftpb.Entry
	for i, r := range requests {
		data, err := proto.Marshal(r)
		must(t, err)
		state.Commit = new(uint64(found.Last()) + uint64(i+1))
		entries = append(entries, &raftpb.Entry{Term: state.Term, Index: state.Commit, Data: data})
	}
	must(t, errors.Join(log.Append(state, entries), log.Sync(), log.Close()))
}

var applyCount = regexp.MustCompile(`(?m)^etcd_server_apply_duration_seconds_count.*$`)

// replay runs the server on its WAL. It returns the records of the database, and the counts of applied and failed
// entries by kind.
func replay(t *testing.T, s *harness.Server) (lines []string) {
	s.Start(t)
	_, metrics := s.Page(t, "/metrics")
	counts := slices.DeleteFunc(applyCount.FindAllString(metrics, -1), func(line string) bool {
		return strings.Contains(line, `op="Cluster`) || strings.Contains(line, `op="unknown"`) || // the server's own entries
			strings.Contains(line, `version="v2"`)
	})
	if len(counts) == 0 {
		t.Fatalf("%s has no apply metrics", s.Kind)
	}
	s.Terminate(t)
	db, err := bbolt.Open(filepath.Join(s.Dir, "member", "snap", "db"), 0, &bbolt.Options{ReadOnly: true})
	must(t, err)
	defer func() { must(t, db.Close()) }()
	for _, bucket := range []string{"auth", "authUsers", "authRoles", "key", "lease", "alarm"} {
		must(t, db.View(func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte(bucket)).ForEach(func(key, value []byte) error {
				lines = append(lines, fmt.Sprintf("%s %q %q", bucket, key, value))
				return nil
			})
		}))
	}
	return append(lines, counts...)
}
