package data

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"troupe/proto"
)

// receive puts a leader's database with so many puts into a directory, and returns its path.
func receive(t *testing.T, dir string, puts int) string {
	leader := stopped{terms: entriesOf(2, puts), applied: puts, commit: puts}.write(t, 3)
	path := fmt.Sprintf("%s/member/snap/%016x.snap.db", dir, bootstrapIndex+puts)
	must(t, os.Rename(leader+"/member/snap/db", path))
	return path
}

func TestAReceivedDatabaseReplacesADamagedOne(t *testing.T) {
	for name, lost := range map[string]string{"its checks show the damage": lostDatabase, "only a finding does": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := stopped{terms: entriesOf(2, 60), applied: 4, commit: 59, installed: 30, lost: lost}.write(t, 2)
			store(t, dir, proto.Finding{Kind: proto.DatabaseDamaged, Evidence: `{"unlocated":{"sound":[1],"index":7}}`})
			receive(t, dir, 20)
			receive(t, dir, 70) // raft has not taken it
			wantReport(t, dir, true, "will not start")
			received := receive(t, dir, 30)
			wantReport(t, dir, false, "finishes installing")

			r, err := rank(t, []string{behind.write(t, 1), dir})
			must(t, err)
			if first := r.Choices[0]; !first.Lossless() || !strings.Contains(first.Commands[0], received) {
				t.Errorf("the first choice is %+v", first)
			}
			if puts, _, err := restoreFrom(t, received, ""); puts != 60 {
				t.Errorf("the restore has %d puts: %v", puts, err)
			}
			saved, err := salvage(t.Context(), dir, salvageOptions{outputDir: t.TempDir()})
			must(t, err)
			if saved.Snapshot.Revision != 61 || len(saved.Lost) > 0 {
				t.Errorf("the salvage is %+v", saved)
			}

			must(t, os.Truncate(received, 9000))
			wantReport(t, dir, true, "will not start")
		})
	}
}
