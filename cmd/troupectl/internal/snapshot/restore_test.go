package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func number(n byte) string { return "\x00\x00\x00\x00\x00\x00\x00" + string(n) }

func record(bucket proto.Bucket, key, value string) proto.BucketWrite {
	return proto.BucketWrite{Bucket: bucket, Key: []byte(key), Value: []byte(value)}
}

func encode(m protobuf.Message) string {
	data, _ := protobuf.Marshal(m)
	return string(data)
}

func put(revision byte, key, value string) proto.BucketWrite {
	return record(proto.BucketKey, number(revision)+"_"+number(0), encode(&mvccpb.KeyValue{Key: []byte(key),
		Value: []byte(value), CreateRevision: 2, ModRevision: int64(revision), Version: 1}))
}

func deletion(revision byte, key string) proto.BucketWrite {
	return record(proto.BucketKey, number(revision)+"_"+number(0)+"t", encode(&mvccpb.KeyValue{Key: []byte(key)}))
}

func lease(id byte, remaining int64) proto.BucketWrite {
	stored := &proto.LeaseRecord{Id: int64(id), Ttl: 9, RemainingTtl: remaining}
	return record(proto.BucketLease, number(id), encode(stored))
}

func member(id int, learner bool) proto.BucketWrite {
	return record(proto.BucketMembers, fmt.Sprint(id),
		fmt.Sprintf(`{"id":%d,"name":"m%[1]d","peerURLs":["http://127.0.0.1:%[1]d"],"isLearner":%t}`, id, learner))
}

// backupOf returns a snapshot file with the records.
func backupOf(t *testing.T, records ...proto.BucketWrite) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup.db")
	_, err := snapshotfile.Create(t.Context(), path, func(database string) error {
		file, err := storeactor.OpenBoltFile(database, storeactor.BoltOptions{})
		must(t, err)
		must(t, file.Close())
		_, err = storeactor.ResetDatabase(database, storeactor.SnapshotInfo{Index: 1, Term: 1}, records, 0)
		return err
	}, nil)
	must(t, err)
	return path
}

// tryRestore runs the command. Its error is what the command printed.
func tryRestore(t *testing.T, args ...string) (r snapshotfile.Restored, warnings string, err error) {
	var out, errs strings.Builder
	root := &cobra.Command{Use: "troupectl"}
	root.SetOut(&out)
	root.SetErr(&errs)
	root.SetArgs(append([]string{"snapshot", "restore", "-wjson"}, args...))
	e := cli.New(root)
	root.AddCommand(Command(e))
	if e.Execute(t.Context(), root) != 0 {
		return r, "", errors.New(errs.String())
	}
	err = json.Unmarshal([]byte(out.String()), &r)
	return r, errs.String(), err
}

func restored(t *testing.T, args ...string) snapshotfile.Restored {
	t.Helper()
	r, _, err := tryRestore(t, append(args, "--data-dir", t.TempDir())...)
	must(t, err)
	return r
}

func TestRestore_BumpsABackupByDefault(t *testing.T) {
	backup := backupOf(t, put(2, "a", "1"))
	database := restored(t, backup, "--bump-revision=0").DataDir + "/member/snap/db"
	bare := bareCopy(t, database)
	etcdID := raftactor.NewMemberID([]string{"http://localhost:2380"}, "etcd-cluster").String()
	for _, c := range []struct {
		file, flags string
		revision    int64
		newIDs      bool
	}{
		{backup, "", 1_000_000_002, true},
		{backup, "--mark-compacted", 1_000_000_002, true},
		{backup, "--skip-hash-check", 1_000_000_002, true},
		{backup, "--bump-revision=0", 2, false},
		{backup, "--bump-revision=0 --mark-compacted=false", 2, false},
		{backup, "--bump-revision=1000000000 --mark-compacted", 1_000_000_002, false},
		{database, "--skip-hash-check", 1_000_000_002, true},
		{database, "--skip-hash-check --wal-entries=all", 2, false},
		{database, "--skip-hash-check --bump-revision=5 --mark-compacted", 7, false},
		{database, "--skip-hash-check --wal-entries=none", 1_000_000_002, true},
		{bare, "--skip-hash-check", 1_000_000_002, true},
		{bare, "--skip-hash-check --bump-revision=0", 2, false},
		{bare, "--skip-hash-check --source-wal-dir=" + filepath.Join(database, "../../wal"), 2, false},
	} {
		r := restored(t, append(strings.Fields(c.flags), c.file)...)
		db, err := storeactor.InspectDatabase(r.DataDir+"/member/snap/db", "")
		must(t, err)
		if r.Revision != c.revision || int64(db.Revision) != c.revision || r.Snapshot.Revision != 2 ||
			(r.MemberID != etcdID) != c.newIDs || db.Membership.Members[0].ID.String() != r.MemberID {
			t.Errorf("%+v: got %+v, and %+v", c, r, db)
		}
	}
	for flags, want := range map[string]string{
		"--bump-revision=5":                  "used together",
		"--bump-revision=0 --mark-compacted": "used together",
		"--skip-hash-check --mark-compacted": "used together",
		"--mark-compacted=false":             "needs --bump-revision 0",
	} {
		_, _, err := tryRestore(t, append(strings.Fields(flags), backup, "--data-dir", t.TempDir())...)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

func TestRestore_WarnsOfABumpUnderTheOldIDs(t *testing.T) {
	database := restored(t, backupOf(t, put(2, "a", "1")), "--bump-revision=0").DataDir + "/member/snap/db"
	for flags, want := range map[string]bool{
		"--bump-revision=5 --mark-compacted":                             true,
		"--bump-revision=5 --mark-compacted --initial-cluster-token=new": false,
		"--bump-revision=0":  false,
		"--wal-entries=none": false,
	} {
		_, warnings, err := tryRestore(t, append(strings.Fields(flags), database, "--skip-hash-check", "--data-dir",
			t.TempDir())...)
		must(t, err)
		if strings.Contains(warnings, "the IDs are the old cluster's") != want {
			t.Errorf("%s: got %q", flags, warnings)
		}
	}
}

func TestRestore_WarnsOfASumThatDoesNotPassTheDefaultBump(t *testing.T) {
	database := bareCopy(t, restored(t, backupOf(t, put(2, "a", "1")), "--bump-revision=0").DataDir+"/member/snap/db")
	must(t, storeactor.SetRestoreFloor(database, 9_640_000_002)) // the backup ended a day before the file was written
	for flags, want := range map[string]bool{
		"": false,
		"--mark-compacted --bump-revision=1000000000":  false, // as beside etcdutl
		"--mark-compacted --bump-revision=2000000000":  true,
		"--mark-compacted --bump-revision=11000000000": false,
	} {
		_, warnings, err := tryRestore(t, append(strings.Fields(flags), database, "--skip-hash-check", "--data-dir",
			t.TempDir())...)
		must(t, err)
		if strings.Contains(warnings, "--bump-revision 11000000000 ") != want {
			t.Errorf("%s: got %q", flags, warnings)
		}
	}
}

func bareCopy(t *testing.T, database string) string {
	t.Helper()
	data, err := os.ReadFile(database)
	must(t, err)
	path := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

func TestRestore_ADatabaseAndItsCopiesFormOneCluster(t *testing.T) {
	database := restored(t, backupOf(t, put(2, "a", "1")), "--bump-revision=0").DataDir + "/member/snap/db"
	const cluster = "--initial-cluster=default=http://localhost:2380,b=http://localhost:2381"
	original := restored(t, database, "--skip-hash-check", cluster)
	copied := restored(t, bareCopy(t, database), "--skip-hash-check", cluster)
	if original.ClusterID != copied.ClusterID || original.Revision != copied.Revision {
		t.Errorf("the original gave %+v, and its copy %+v", original, copied)
	}
	if whole := restored(t, database, "--skip-hash-check", "--wal-entries=all", cluster); whole.Revision != 2 {
		t.Errorf("with its WAL, it gave %+v", whole)
	}
}

func TestRestore_OnlyTheSameStateGivesTheSameIDs(t *testing.T) {
	type records = []proto.BucketWrite
	a, b, gone, leased := put(4, "a", "new"), put(5, "b", "1"), deletion(6, "c"), lease(1, 0)
	compaction := record(proto.BucketMeta, "scheduledCompactRev", number(6)+"_"+number(0))
	alarm := record(proto.BucketAlarm, encode(&pb.AlarmMember{MemberID: 1, Alarm: pb.AlarmType_NOSPACE}), "")
	want := restored(t, backupOf(t, put(2, "a", "old"), put(3, "c", "1"), a, b, gone, leased)).ClusterID
	if want != "4eeeba33a7bbacb2" {
		t.Errorf("the ID is %s, so members that an earlier release has restored from the same file cannot join", want)
	}
	for name, c := range map[string]struct {
		records records
		same    bool
	}{
		"a compaction under way": {records{put(3, "c", "1"), a, b, gone, leased, compaction}, true},
		"a finished compaction":  {records{a, b, leased, compaction}, true},
		"a lease's checkpoint":   {records{a, b, gone, lease(1, 5)}, true},
		"a later revision":       {records{a, b, deletion(7, "c"), leased}, false},
		"another first value":    {records{put(4, "a", "other"), b, gone, leased}, false},
		"another last value":     {records{a, put(5, "b", "2"), gone, leased}, false},
		"another key":            {records{a, put(5, "bb", "1"), gone, leased}, false},
		"another lease":          {records{a, b, gone, lease(2, 0)}, false},
		"an alarm":               {records{a, b, gone, leased, alarm}, false},
		"a change of users":      {records{a, b, gone, leased, record(proto.BucketAuth, "authRevision", number(7))}, false},
		"authentication":         {records{a, b, gone, leased, record(proto.BucketAuth, "authEnabled", "\x01")}, false},
	} {
		if got := restored(t, backupOf(t, c.records...)).ClusterID; (got == want) != c.same {
			t.Errorf("%s: the cluster is %s, and the other %s", name, got, want)
		}
	}
}

const (
	bothVoters = "m2=http://127.0.0.1:2,m1=http://127.0.0.1:1"
	secondYAML = "name: m2\ndata-dir: DIR/data\nwal-dir: DIR/wal\ninitial-advertise-peer-urls: http://127.0.0.1:2\n" +
		"initial-cluster-token: old\n"
)

// configIn writes a configuration file, in which DIR stands for its directory.
func configIn(t *testing.T, dir, text string) (flag string) {
	must(t, os.WriteFile(dir+"/troupe.yaml", []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600))
	return "--config-file=" + dir + "/troupe.yaml"
}

func TestRestore_TakesTheMemberFromItsConfigFile(t *testing.T) {
	backup := backupOf(t, member(1, false), member(2, false), member(3, true))
	want := restored(t, backup, "--name=m2", "--initial-cluster", bothVoters,
		"--initial-advertise-peer-urls=http://127.0.0.1:2")
	whole := secondYAML + "initial-cluster: " + bothVoters + "\n"
	for name, c := range map[string]struct{ text, flags, warning string }{
		"plain":         {whole, "", ""},
		"from Windows":  {"\ufeff" + strings.ReplaceAll(whole, "\n", "\r\n"), "", ""},
		"in other case": {strings.ReplaceAll(whole, "data-dir", "Data-Dir"), "", ""},
		"a learner":     {secondYAML + "initial-cluster: m3=http://127.0.0.1:3," + bothVoters, "", ""},
		"a doubled key": {"name: m1\n" + whole, "", "given twice"},
		"flags":         {strings.Replace(secondYAML, "m2", "other", 1), "--name=m2 --initial-cluster=" + bothVoters, ""},
	} {
		dir := t.TempDir()
		r, warnings, err := tryRestore(t, append(strings.Fields(c.flags), backup, configIn(t, dir, c.text))...)
		if err != nil || r.MemberID != want.MemberID || r.ClusterID != want.ClusterID || r.DataDir != dir+"/data" ||
			r.WALDir != dir+"/wal" || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: got %+v, %q, %v; want %+v", name, r, warnings, err, want)
		}
	}
}

func TestRestore_MakesNoVoterOfALearnerUnlessTheFlagListsIt(t *testing.T) {
	backup := backupOf(t, member(1, false), member(2, true))
	config := configIn(t, t.TempDir(), secondYAML+"initial-cluster: "+bothVoters)
	if _, _, err := tryRestore(t, backup, config); err == nil || !strings.Contains(err.Error(), "m2 is a learner") {
		t.Errorf("got %v", err)
	}
	_, _, err := tryRestore(t, backup, config, "--initial-cluster", bothVoters)
	must(t, err)
}

func TestRestore_ALoneMembersFileNeedsNoList(t *testing.T) {
	t.Chdir(t.TempDir())
	config := configIn(t, t.TempDir(), "name: m1\ninitial-advertise-peer-urls: http://127.0.0.1:1")
	r, warnings, err := tryRestore(t, backupOf(t, member(1, false)), config)
	if err != nil || filepath.Base(r.DataDir) != "m1.etcd" || !strings.Contains(warnings, "no absolute data-dir") {
		t.Errorf("got %+v, %q, %v", r, warnings, err)
	}
}

func TestRestore_RefusesAConfigFileThatDoesNotFit(t *testing.T) {
	backup := backupOf(t, member(1, false), member(2, false))
	const ask = "voters are m1=http://127.0.0.1:1,m2=http://127.0.0.1:2\n  pass --initial-cluster"
	for text, want := range map[string]string{
		secondYAML: ask,
		secondYAML + "initial-cluster: m2=http://127.0.0.1:2":                       ask,
		secondYAML + "initial-cluster: m2=http://127.0.0.1:2,m1=http://127.0.0.1:9": ask,
		secondYAML + "initial-cluster: " + bothVoters + ",m3=http://127.0.0.1:3":    ask,
		secondYAML + "initial-cluster: [a, b]":                                      "want a string",
		"ETCD_NAME=m2":                                                              "sets an environment variable",
	} {
		dir := t.TempDir()
		_, _, err := tryRestore(t, backup, configIn(t, dir, text))
		if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || len(left) != 1 {
			t.Errorf("%q: %v, leaving %v", text, err, left)
		}
	}
}
