package data

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/internal/walmatch"
	"troupe/cmd/troupectl/internal/copies"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
)

// bootstrapIndex is the index at which a cluster of three begins. Each later entry is a put, and adds a revision.
const bootstrapIndex = 3

// stopped describes the files of one member of three.
type stopped struct {
	// terms has the term of each entry after founded. Two entries are equal if their index, term and salt are.
	terms []uint64
	salt  string
	// applied and commit count entries too, as do snapshot, installed and purged if they are not 0. installed is a
	// leader's snapshot, before which the WAL has no entry. purged deletes the segments before snapshot.
	applied, commit, snapshot, installed int
	purged                               bool
	// lost is the file or directory under member that is overwritten or emptied.
	lost    string
	cluster proto.ClusterID
}

func entriesOf(term uint64, n int) []uint64 { return slices.Repeat([]uint64{term}, n) }

func (s stopped) entries(t *testing.T) (entries []*raftpb.Entry) {
	for i, term := range s.terms {
		index := uint64(bootstrapIndex + 1 + i)
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "%d/%d%s", index, term, s.salt), Value: make([]byte, 500)}
		data, err := protobuf.Marshal(&pb.InternalRaftRequest{ID: index, Put: put})
		must(t, err)
		entries = append(entries, &raftpb.Entry{Term: &term, Index: &index, Data: data})
	}
	return entries
}

func (s stopped) write(t *testing.T, id proto.MemberID) (dir string) {
	dir = filepath.Join(t.TempDir(), fmt.Sprint("m", id))
	d, wal, snap := smallSegments{disk.OS()}, dir+"/member/wal", dir+"/member/snap"
	must(t, d.MakeDir(snap))
	var members []proto.Member
	for i := range proto.MemberID(bootstrapIndex) {
		members = append(members, proto.Member{ID: i + 1, Name: fmt.Sprint("m", i+1),
			PeerURLs: []string{fmt.Sprintf("http://127.0.0.1:%d", i+1)}})
	}
	meta := raftactor.LogMeta{Member: id, Cluster: cmp.Or(s.cluster, 9)}
	start, records, err := raftactor.CreateRestoredLog(d, wal, snap, meta, members)
	must(t, err)
	db, err := storeactor.OpenBoltFile(snap+"/db", storeactor.BoltOptions{AddressBytes: 1})
	must(t, err)
	must(t, db.Close())
	_, err = storeactor.ResetDatabase(snap+"/db", storeactor.SnapshotInfo{Index: bootstrapIndex, Term: 1}, records, 0)
	must(t, err)
	must(t, snapshotfile.ApplyWAL(t.Context(), snap+"/db", s.entries(t)[:s.applied]))
	log, _, err := raftactor.OpenLog(d, wal, 0, raftactor.Memory{}, nil)
	must(t, err)
	s.writeWAL(t, log, start)
	must(t, log.Close())
	if s.lost != "" {
		paths, err := filepath.Glob(dir + "/member/" + s.lost)
		must(t, err)
		must(t, os.WriteFile(paths[len(paths)-1], slices.Repeat([]byte{1}, 1<<15), 0o600))
	}
	return dir
}

func (s stopped) writeWAL(t *testing.T, log *raftactor.Log, start raftactor.SnapshotRecord) {
	state := func(commit int) *raftpb.HardState {
		return &raftpb.HardState{Term: new(slices.Max(s.terms)), Commit: new(uint64(bootstrapIndex + commit))}
	}
	record := func(n int) raftactor.SnapshotRecord {
		start.Index, start.Term = proto.Index(bootstrapIndex+n), proto.Term(s.terms[n-1])
		return start
	}
	if s.installed > 0 {
		must(t, log.AppendSnapshotWithState(record(s.installed), state(s.installed)))
	}
	must(t, log.Append(state(s.commit), s.entries(t)[s.installed:]))
	if s.snapshot > 0 {
		must(t, log.AppendSnapshot(record(s.snapshot)))
	}
	if s.purged {
		must(t, log.Release(proto.Index(bootstrapIndex+s.snapshot)))
		must(t, log.Purge(1))
	}
}

// restoreFrom restores a database with a WAL, and returns how many puts the result has.
func restoreFrom(t *testing.T, database, wal string) (puts int, warning string, _ error) {
	r, err := snapshotfile.Restore(t.Context(), database, snapshotfile.RestoreOptions{
		Name: "a", PeerURLs: "http://127.0.0.1:1", InitialCluster: "a=http://127.0.0.1:1", DataDir: t.TempDir(),
		SkipHashCheck: true, WALEntries: snapshotfile.WALAll, SourceWALDir: wal,
	}, nil)
	if err != nil {
		return 0, "", err
	}
	return int(r.Revision) - 1, r.SourceWAL.Warning, nil
}

const lostDatabase, lostWAL = "snap/db", "wal/*.wal"

var (
	// behind has stopped early, and replaced has led term 2 a little longer, without a quorum.
	behind   = stopped{terms: entriesOf(2, 10), applied: 4, commit: 8}
	replaced = stopped{terms: entriesOf(2, 50), applied: 4, commit: 8}
	term3    = slices.Concat(entriesOf(2, 10), entriesOf(3, 20))
)

// damagedAt has a sound WAL, of which the last entry is not known to be committed.
func damagedAt(terms []uint64, change func(*stopped)) stopped {
	s := stopped{terms: terms, commit: len(terms) - 1, snapshot: len(terms) - 3, lost: lostDatabase}
	if change != nil {
		change(&s)
	}
	return s
}

func installedAt(n int) func(*stopped) { return func(s *stopped) { s.installed = n } }

func TestRestore_JoinsADatabaseAndAnotherMembersWAL(t *testing.T) {
	long := entriesOf(2, 60)
	withoutWAL := behind
	withoutWAL.lost = lostWAL
	for name, c := range map[string]struct {
		database, wal stopped
		puts          int // 0 for a refusal
		says          string
	}{
		"across the WAL's snapshot":  {behind, damagedAt(long, nil), 60, ""},
		"a stale tail is dropped":    {replaced, damagedAt(term3, nil), 30, ""},
		"the own WAL is damaged":     {withoutWAL, damagedAt(long, nil), 60, "may hold later writes, and only"},
		"committed entries fill in":  {behind, damagedAt(long, installedAt(7)), 60, ""},
		"a matching tail fills in":   {behind, damagedAt(long, installedAt(10)), 60, ""},
		"a stale tail fills nothing": {replaced, damagedAt(term3, installedAt(15)), 0, "lacks the entries 12 to 18"},
		"a leader's snapshot":        {behind, damagedAt(long, installedAt(11)), 0, "lacks the entries 12 to 14"},
		"purged segments":            {behind, damagedAt(long, func(s *stopped) { s.purged = true }), 0, "a gap"},
		"the other WAL is shorter":   {replaced, damagedAt(entriesOf(2, 20), nil), 0, "own WAL is ahead"},
		"the other tail is stale":    {stopped{terms: term3, applied: 4, commit: 9}, replaced, 0, "own WAL is ahead"},
		"another cluster":            {behind, damagedAt(long, func(s *stopped) { s.cluster = 8 }), 0, "different histories"},
		"the same IDs":               {behind, damagedAt(long, func(s *stopped) { s.salt = "x" }), 0, "different histories"},
		"both have committed": {stopped{terms: entriesOf(2, 20), applied: 4, commit: 20}, damagedAt(term3, nil), 0,
			"entries at index 14 differ"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			puts, warning, err := restoreFrom(t, c.database.write(t, 1)+"/member/snap/db", c.wal.write(t, 2)+"/member/wal")
			if puts != c.puts || !strings.Contains(fmt.Sprint(warning, err), c.says) {
				t.Errorf("want %d puts and %q, got %d, %q, %v", c.puts, c.says, puts, warning, err)
			}
		})
	}
}

func TestCompare_TheFirstChoiceLosesWhatItSays(t *testing.T) {
	long := entriesOf(2, 60)
	lostItsWAL := stopped{terms: long, applied: 40, commit: 59, lost: lostWAL}
	for name, c := range map[string]struct {
		copies []stopped
		// puts is what the first choice restores, or 0 if it is no restore.
		puts    int
		givesUp uint64
		known   bool
		says    string
	}{
		"the damaged one has most": {[]stopped{behind, damagedAt(long, nil)}, 60, 0, true, "at most 52 entries"},
		"the longer log is stale":  {[]stopped{replaced, damagedAt(term3, nil)}, 30, 0, true, "--source-wal-dir"},
		"the damaged one is stale": {[]stopped{{terms: term3, commit: 9}, damagedAt(long[:12], func(s *stopped) {
			s.commit = 10
		})}, 30, 0, true, "the database and the WAL of"},
		"a gap": {[]stopped{behind, damagedAt(long, installedAt(30))}, 10, 50, true, "data salvage"},
		"the second WAL has no gap": {[]stopped{behind, damagedAt(long, installedAt(50)), damagedAt(long[:45], nil)},
			45, 15, true, "keep the files of"},
		"each has one sound file": {[]stopped{lostItsWAL, damagedAt(long, nil)}, 60, 0, false, "1, 3 were not seen"},
		"no database is sound":    {[]stopped{damagedAt(long, nil), damagedAt(long, nil)}, 0, 0, false, "data salvage"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var dirs []string
			for i, s := range c.copies {
				dirs = append(dirs, s.write(t, proto.MemberID(i+1)))
			}
			r, err := rank(t, dirs)
			must(t, err)
			var out strings.Builder
			r.print(&out)
			if len(r.Choices) == 0 || r.Choices[0].GivesUp != c.givesUp || r.Choices[0].LossKnown != c.known ||
				!strings.Contains(out.String(), c.says) || (len(r.Choices[0].Commands) > 0) != (c.puts > 0) {
				t.Fatalf("want a loss of %d, known: %v, and %q:\n%s", c.givesUp, c.known, c.says, &out)
			}
			if c.puts == 0 {
				return
			}
			words, wal := strings.Fields(r.Choices[0].Commands[0]), ""
			if i := slices.Index(words, "--source-wal-dir"); i > 0 {
				wal = words[i+1]
			}
			if puts, _, err := restoreFrom(t, words[3], wal); puts != c.puts {
				t.Errorf("%d puts instead of %d, %v:\n%s", puts, c.puts, err, &out)
			}
		})
	}
}

func rank(t *testing.T, dirs []string) (*comparison, error) { return rankWith(t, dirs, nil) }

func rankWith(t *testing.T, dirs []string, b *copies.Backup) (*comparison, error) {
	return compare(t.Context(), dirs, func(context.Context, proto.ClusterID) (*copies.Backup, error) { return b, nil })
}

// The log ends at index 53 of term 2.
func TestCompare_RanksTheBackupAsALog(t *testing.T) {
	dirs := []string{replaced.write(t, 1)}
	for end, first := range map[walmatch.Position]string{
		{Term: 2, Index: 30}: "snapshot", {Term: 2, Index: 53}: "snapshot", {Term: 2, Index: 54}: "backup",
		{Term: 3, Index: 30}: "backup",
	} {
		r, err := rankWith(t, dirs, &copies.Backup{End: end})
		must(t, err)
		if c := r.Choices[0]; !strings.HasPrefix(c.Commands[0], "troupectl "+first) || c.GivesUp > 0 || c.LossKnown {
			t.Errorf("a backup up to %v: %+v", end, c)
		}
	}
}

func TestCompare_DoesNotRankDifferentTimelines(t *testing.T) {
	for name, other := range map[string]stopped{
		"another cluster":         {terms: entriesOf(2, 20), cluster: 8},
		"another committed entry": {terms: slices.Concat(entriesOf(2, 5), entriesOf(3, 9)), commit: 14},
		"only in old segments":    damagedAt(entriesOf(2, 60), func(s *stopped) { s.salt = "x" }),
	} {
		r, err := rank(t, []string{behind.write(t, 1), other.write(t, 2)})
		must(t, err)
		if r.Conflict == "" || len(r.Choices) > 0 || r.failure() == nil {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestOneDirectoryNamesWhatItsLogHolds(t *testing.T) {
	wantReport(t, behind.write(t, 1), false, "--force-new-cluster gives up: 2")
	dir := damagedAt(entriesOf(2, 60), nil).write(t, 2)
	wantReport(t, dir, true, "ends at index 63 of term 2. It may hold acknowledged writes")
	wantReport(t, dir, true, "data verify "+quote(dir)+" OTHER_DATA_DIR")
}

func TestSalvageIsNotDiscardedForASoundMember(t *testing.T) {
	dir := stopped{terms: entriesOf(2, 60), applied: 60, commit: 60, lost: lostWAL}.write(t, 1)
	r, err := salvage(t.Context(), dir, salvageOptions{outputDir: t.TempDir()})
	must(t, err)
	var out strings.Builder
	r.print(&out)
	if text := out.String(); strings.Contains(text, "discard") || !strings.Contains(text, "entries up to index 63") ||
		!strings.Contains(text, "data verify "+quote(dir)) {
		t.Error(text)
	}
}
