//go:build slow

package backup

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// refusal starts a damaged member, and returns the salvage command that it names.
func refusal(t *testing.T, s *harness.Server) string {
	t.Helper()
	must(t, s.Launch())
	equal(t, "exit code", s.ExitCode(t), 1)
	command := regexp.MustCompile("`(troupectl data salvage [^`]+)`").FindStringSubmatch(s.Log().Ending())
	if command == nil {
		t.Fatal(s.Log().Ending())
	}
	return command[1]
}

func TestDataSalvage(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const root = "--user=root:secret"
	wal := t.TempDir() + "/the wal"
	s := harness.Start(t, harness.Options{Kind: harness.Troupe, Dir: t.TempDir() + "/the data",
		Args: []string{"--wal-dir", wal, "--snapshot-count=2", "--bcrypt-cost=4"}})
	ctl := func(args ...string) harness.Output { return troupectl(t, append(args, "--endpoints", s.URL)...) }
	put(t, s, "first")
	client := s.Client(t)
	ctx := harness.Context(t, timeout)
	_, err := client.UserAdd(ctx, "root", "secret")
	must(t, err)
	_, err = client.UserGrantRole(ctx, "root", "root")
	must(t, err)
	_, err = client.AuthEnable(ctx)
	must(t, err)
	database := s.Dir + "/member/snap/db"
	replace := func(old, changed string) {
		must(t, os.WriteFile(database, bytes.ReplaceAll(read(t, database), []byte(old), []byte(changed)), 0o600))
	}
	for _, step := range []struct {
		key, says, flags string
		damage           func()
	}{
		{"whole history", "Nothing is lost", "", func() { must(t, os.Truncate(database, 9000)) }},
		{"no headers", "Nothing is lost", "", func() { overwrite(t, database, 0, make([]byte, 2*os.Getpagesize())) }},
		{"changed auth", "authentication fails", " --auth=on", func() { replace("authEnabled\x01", "authEnabled\x00") }},
	} {
		succeeds(t, ctl(root, "put", step.key, value))
		s.Terminate(t)
		step.damage()
		command := refusal(t, s)
		before := listing(t, s.Dir) + listing(t, wal)
		if step.flags != "" {
			fails(t, shell(t, command), step.flags)
		}
		report := succeeds(t, shell(t, command+step.flags))
		equal(t, "the original", listing(t, s.Dir)+listing(t, wal), before)
		equal(t, step.says+" in "+report, strings.Contains(report, step.says), true)
		putInPlace(t, report)
		s.Start(t)
		wantKey(t, s, "first", root)
		wantKey(t, s, step.key, root)
		equal(t, "refused without a user", ctl("get", "first").Code != 0, true)
	}
}

func TestDataSalvage_NamesLostWritesAndRaisesTheRevision(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{Kind: harness.Troupe, Dir: t.TempDir() + "/data"})
	put(t, s, "first")
	s.Terminate(t)
	database := s.Dir + "/member/snap/db"
	earlier := read(t, database)
	s.Start(t)
	put(t, s, "second")
	seen := put(t, s, "the last key")
	s.Kill(t)
	must(t, os.WriteFile(database, earlier, 0o600)) // as if the kill had come before the next commit
	must(t, os.WriteFile(s.Dir+"/member/backup-chains", nil, 0o600))
	segment := glob(t, s.Dir+"/member/wal/*.wal")[0]
	must(t, os.Truncate(segment, int64(bytes.Index(read(t, segment), []byte("the last key")))))

	report := succeeds(t, shell(t, refusal(t, s)))
	if !strings.HasPrefix(report, "This member has a continuous backup") || !strings.Contains(report, "WAL entries") {
		t.Error(report)
	}
	putInPlace(t, report)
	s.Start(t)
	wantKey(t, s, "second")
	equal(t, "revision beyond the lost one", put(t, s, "next") > seen, true)
}

func TestDataSalvage_DoesNotPreferAnOlderWAL(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{Kind: harness.Troupe, Dir: t.TempDir() + "/data"})
	put(t, s, "first")
	s.Terminate(t)
	wal := s.Dir + "/member/wal"
	must(t, os.CopyFS(s.Dir+".older", os.DirFS(wal)))
	s.Start(t)
	_, err := s.Client(t).RoleAdd(harness.Context(t, timeout), "without a revision")
	must(t, err)
	s.Terminate(t)
	must(t, os.RemoveAll(wal))
	must(t, os.Rename(s.Dir+".older", wal))
	database := s.Dir + "/member/snap/db"
	must(t, os.WriteFile(database, bytes.ReplaceAll(read(t, database), []byte("first"), []byte("worst")), 0o600))

	report := succeeds(t, shell(t, refusal(t, s)))
	equal(t, "a claim that nothing is lost in "+report, strings.Contains(report, "Nothing is lost"), false)
	putInPlace(t, report)
	s.Start(t)
	_, err = s.Client(t).RoleGet(harness.Context(t, timeout), "without a revision")
	must(t, err)
}

// The first plan uses the WAL alone, and proves partial. Only the second needs --auth.
func TestDataSalvage_AcceptsTheAuthFlagThatItDemands(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{Kind: harness.Troupe, Dir: t.TempDir() + "/data",
		Args: []string{"--bcrypt-cost=4"}})
	ctl := func(args ...string) { succeeds(t, troupectl(t, append(args, "--endpoints", s.URL)...)) }
	salvage := func(flags ...string) harness.Output {
		return troupectl(t, append(flags, "data", "salvage", s.Dir, "--output-dir", t.TempDir())...)
	}
	ctl("user", "add", "root:secret")
	ctl("auth", "enable")
	for range 2 { // both commits of the file then hold the user
		ctl("--user=root:secret", "put", "first", value)
		s.Terminate(t)
		s.Start(t)
	}
	s.Terminate(t)
	fails(t, salvage("--auth=off"), "leave out --auth")
	database := s.Dir + "/member/snap/db"
	damaged := bytes.ReplaceAll(read(t, database), []byte("root"), []byte("boot"))

	must(t, os.RemoveAll(s.Dir))
	s.Start(t)
	client := s.Client(t)
	for range 50 { // the new WAL gets longer than the old one, but has no revision
		_, err := client.Grant(harness.Context(t, timeout), 600)
		must(t, err)
	}
	s.Terminate(t)
	must(t, os.WriteFile(database, damaged, 0o600))

	fails(t, salvage(), "--auth=off")
	report := succeeds(t, salvage("--auth=off"))
	equal(t, "authentication off in "+report, strings.Contains(report, "Authentication is off"), true)
}
