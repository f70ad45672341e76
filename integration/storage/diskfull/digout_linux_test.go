//go:build slow

package diskfull

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// advice returns the arguments of the commands that doctor prints for the member.
func advice(t *testing.T, s *harness.Server) (commands [][]string) {
	t.Helper()
	out := harness.Run(t, harness.Command{
		Program: harness.TroupeCtlPath(t), Args: []string{"--endpoints", s.URL, "--command-timeout=1m", "doctor"},
	})
	_, finding, _ := strings.Cut(out.Stdout, "its disk is full")
	for line := range strings.Lines(finding) {
		if arguments, ok := strings.CutPrefix(line, "    troupectl "); ok && len(commands) < 2 {
			commands = append(commands, strings.Fields(arguments))
		}
	}
	if len(commands) < 2 {
		t.Fatalf("doctor says:\n%s%s", out.Stdout, out.Stderr)
	}
	return commands
}

func mustRun(t *testing.T, args ...string) {
	t.Helper()
	out := harness.Run(t, harness.Command{Program: harness.TroupeCtlPath(t), Args: append(args, "--command-timeout=1m")})
	if out.Code != 0 {
		t.Fatalf("troupectl %q: %s%s", args, out.Stdout, out.Stderr)
	}
}

// The disk has no free byte, and the database lacks acknowledged writes that exceed its reserve.
func TestBackendFull_DoctorsAdviceSavesABackupAndDigsTheMemberOut(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd ends when its disk is full")
	disk, elsewhere := smallDisk(t, "size=128m"), t.TempDir()
	s := harness.Start(t, harness.Options{
		Dir: filepath.Join(disk, "data"), Args: []string{"--max-request-bytes=8000000"}, SoundFiles: true,
	})
	f, ctx := newFiller(t, s), harness.Context(t, 5*time.Minute)
	for range 8 {
		if err := f.put(t); err != nil {
			t.Fatal(err)
		}
	}
	writeOut(t, s)
	fill(t, disk, 0)
	putLarge(t, s, keyOf(f.acknowledged), strings.Repeat("v", 6<<20))
	f.acknowledged++
	wantOneLine(t, s, fileFull)

	commands, backup := advice(t, s), filepath.Join(elsewhere, "backup.db")
	save := commands[0]
	mustRun(t, append(save[:len(save)-1], backup)...)
	if _, err := f.client.Delete(ctx, keyOf(1), clientv3.WithFromKey()); err != nil {
		t.Fatal(err)
	}
	mustRun(t, commands[1]...)
	lost := f.acknowledged
	f.acknowledged = 1
	for range 2 {
		harness.Eventually(t, time.Minute, "a put is taken", func() error { return f.put(t) })
		writeOut(t, s)
	}
	s.Kill(t)
	s.Start(t)
	f.client = s.Client(t)
	f.check(t)

	restored := harness.New(t, harness.Options{Dir: filepath.Join(elsewhere, "restored"), SoundFiles: true})
	mustRun(t, "snapshot", "restore", backup, "--data-dir", restored.Dir, "--bump-revision=0")
	restored.Start(t)
	r, err := restored.Client(t).Get(ctx, keyOf(lost-1))
	if err != nil || len(r.Kvs) != 1 || len(r.Kvs[0].Value) != 6<<20 || r.Header.Revision != int64(lost+1) {
		t.Errorf("the backup lacks the last acknowledged write: %v", err)
	}
}

func putLarge(t *testing.T, s *harness.Server, key, value string) {
	t.Helper()
	put := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	if _, err := pb.NewKVClient(s.Conn(t)).Put(harness.Context(t, time.Minute), put); err != nil {
		t.Fatal(err)
	}
}
