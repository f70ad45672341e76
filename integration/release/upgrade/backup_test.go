//go:build slow

package upgrade

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// backupDir is shared by the members, and relative to their working directory.
	backupDir = "backups"
	// backupsKept is how many backups each member of a fixture has.
	backupsKept = 3
)

var backupName = regexp.MustCompile(`^(\w+)-(\d{8}T\d{6}Z)-rev\d+-([a-z0-9]+)-(\d+)\.db$`)

type backup struct {
	path, series string
	taken        time.Time
	number       int
}

// listBackups returns a member's backups of all series, ordered by number.
func listBackups(t *testing.T, root, member string) (list []backup) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(root, backupDir))
	must(t, err)
	for _, entry := range entries {
		if parts := backupName.FindStringSubmatch(entry.Name()); parts != nil && parts[1] == member {
			taken, err := time.Parse("20060102T150405Z", parts[2])
			must(t, err)
			number, err := strconv.Atoi(parts[4])
			must(t, err)
			list = append(list, backup{filepath.Join(root, backupDir, entry.Name()), parts[3], taken, number})
		}
	}
	slices.SortFunc(list, func(a, b backup) int { return cmp.Compare(a.number, b.number) })
	return list
}

func backupArgs(interval time.Duration) []string {
	return []string{"--backup-dir", backupDir, "--backup-interval", interval.String(),
		"--backup-keep", strconv.Itoa(backupsKept)}
}

func TestBackups_SeriesContinuesAndOnlyItsOldestAreDeleted(t *testing.T) {
	harness.Slow(t)
	forEachRelease(t, func(t *testing.T, _, root string) {
		c := newCluster(t, root)
		old := map[*clustertest.Member][]backup{}
		for _, m := range c.Members {
			if old[m] = listBackups(t, root, m.Name); len(old[m]) != backupsKept {
				t.Fatalf("the fixture has these backups of %s: %v", m, old[m])
			}
		}
		idle := c.Members[0] // takes no backups, so its files must stay
		for _, m := range c.Others(idle) {
			// With the newest backup's age as the interval, one backup is due at once and the next much later.
			age := time.Since(old[m][backupsKept-1].taken).Abs()
			setArgs(c, []*clustertest.Member{m}, backupArgs(max(age, time.Second))...)
		}
		c.ActAsRoot()
		c.Start(t)
		for _, m := range c.Others(idle) {
			harness.Eventually(t, clustertest.Timeout, m.String()+" continues its series", func() error {
				return continues(old[m][backupsKept-1], listBackups(t, root, m.Name))
			})
		}
		if now := listBackups(t, root, idle.Name); !slices.Equal(now, old[idle]) {
			t.Errorf("the backups of %s changed from %v to %v", idle, old[idle], now)
		}
	})
}

// continues checks that list is the newest backupsKept backups of last's series, and that it goes beyond last.
func continues(last backup, list []backup) error {
	if len(list) != backupsKept || list[backupsKept-1].number <= last.number {
		return fmt.Errorf("got %v, want %d backups that end after %v", list, backupsKept, last)
	}
	for i, b := range list {
		if b.series != last.series || b.number != list[0].number+i {
			return fmt.Errorf("got %v, want consecutive backups of series %s", list, last.series)
		}
	}
	return nil
}

func TestBackups_VerifyAndRestore(t *testing.T) {
	harness.Slow(t)
	forEachRelease(t, func(t *testing.T, release, root string) {
		c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe)})
		m := c.Members[0]
		file := listBackups(t, root, m.Name)[0].path
		troupectl(t, "snapshot", "verify", file)
		troupectl(t, "snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name,
			"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL, "--bump-revision=0")
		c.ActAsRoot()
		c.Start(t)
		requireListing(t, filepath.Join(release, backupListing), backupContents(t, m))
		requireAccess(t, m)
		put(t, m, "after the restore")
	})
}

func troupectl(t *testing.T, args ...string) {
	t.Helper()
	if out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: args}); out.Code != 0 {
		t.Fatalf("troupectl %q: %+v", args, out)
	}
}
