//go:build slow

package backup

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func overwrite(t *testing.T, path string, offset int, content []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	_, err = f.WriteAt(content, int64(offset))
	must(t, err)
}

// verifyData also requires that the check changes nothing.
func verifyData(t *testing.T, dir string) harness.Output {
	before := listing(t, dir)
	out := troupectl(t, "data", "verify", dir, "-wjson")
	equal(t, "files", listing(t, dir), before)
	return out
}

// repair expects damage and runs the last remedy, the salvage, as printed.
func repair(t *testing.T, dir, damage string) {
	t.Helper()
	out := verifyData(t, dir)
	fails(t, out, damage)
	remedies := decode(t, out.Stdout).Remedies
	putInPlace(t, succeeds(t, shell(t, strings.Join(remedies[len(remedies)-1].Commands, "\n"))))
}

func TestDataVerify(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	fails(t, verifyData(t, t.TempDir()), "not the data directory")
	damageAndRepair(t, harness.Troupe)
}

// damageAndRepair damages each part of a directory that a server of this kind wrote, and follows the remedies.
func damageAndRepair(t *testing.T, kind harness.Kind) {
	s := harness.Start(t, harness.Options{Kind: kind, Dir: t.TempDir() + "/it's data"})
	put(t, s, "key")
	fails(t, troupectl(t, "data", "verify", s.Dir), "in use")
	s.Kill(t)
	succeeds(t, verifyData(t, s.Dir))

	segment := glob(t, s.Dir+"/member/wal/*.wal")[0]
	overwrite(t, segment, 1<<20, []byte("a later sector of an unfinished write"))
	equal(t, "torn tail noted", strings.Contains(succeeds(t, verifyData(t, s.Dir)), "torn"), true)

	must(t, os.Truncate(s.Dir+"/member/snap/db", 9000))
	repair(t, s.Dir, `"database","status":"damaged"`)
	must(t, os.RemoveAll(glob(t, s.Dir+"/member-*.broken")[0]))
	s.UseKind(t, harness.Troupe)
	s.Start(t)
	wantKey(t, s, "key")
	put(t, s, "later")
	s.Terminate(t)

	overwrite(t, segment, bytes.Index(read(t, segment), []byte(value)), []byte("X"))
	repair(t, s.Dir, "the checksum does not match")
	old := t.TempDir()
	must(t, os.Rename(glob(t, s.Dir+"/member-*.broken")[0], old+"/member"))
	overwrite(t, glob(t, s.Dir+"/member/snap/*.snap")[0], 100, []byte{0xff})
	report := succeeds(t, verifyData(t, s.Dir))
	equal(t, "noted", strings.Contains(report, `"snap","status":"harmless"`), true)
	succeeds(t, shell(t, strings.Join(decode(t, report).Remedies[0].Commands, "\n")))
	succeeds(t, verifyData(t, s.Dir))
	s.UseKind(t, kind)
	s.Start(t)
	wantKey(t, s, "key")
	s.Kill(t)

	fails(t, troupectl(t, "data", "verify", old, "--wal-dir", s.Dir+"/member/wal"), "another cluster")
	fails(t, troupectl(t, "data", "verify", s.Dir, "--wal-dir", t.TempDir()), "holds no WAL")
}

// putInPlace runs the commands at the end of a salvage's report.
func putInPlace(t *testing.T, report string) {
	t.Helper()
	_, commands, found := strings.Cut(report, "usual flags:\n")
	equal(t, "commands in "+report, found, true)
	succeeds(t, shell(t, commands))
}
