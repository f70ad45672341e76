//go:build slow

package troupectl

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

func savedFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "keys.yaml")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFiles(t *testing.T) { checkFiles(t, harness.Troupe) }

func checkFiles(t *testing.T, kind harness.Kind) {
	t.Parallel()
	for name, check := range map[string]func(*testing.T, revertRig){
		"RandomKeys": checkRandomKeysInFiles, "Edits": checkEditedFile, "LeftOut": checkKeysLeftOutOfFiles,
		"Permissions": checkFilesOfOneUser, "FailedExport": checkFailedExport, "Warnings": checkWarningsInPlans,
		"Undo": checkUndoOfAnImport,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, newRevertRig(t, kind))
		})
	}
}

func TestFiles_AtAFullQuota(t *testing.T) { checkFullQuota(t, harness.Troupe) }

// etcd applies the writes that cross its quota, and then refuses them.
func checkFullQuota(t *testing.T, kind harness.Kind) {
	harness.Slow(t)
	t.Parallel()
	s := harness.Start(t, harness.Options{Kind: kind, Args: []string{"--quota-backend-bytes=3000000"}})
	c := troupectl(t, s.URL)
	text := []byte("prefix: /k/\nkeys:\n")
	for i := range 4000 {
		text = fmt.Appendf(text, "  k%d: %s\n", i, strings.Repeat("x", 2000))
	}
	out := c.run(t, "import", savedFile(t, string(text)), "--yes", "-wjson")
	matches(t, out.Stderr, "space exceeded")
	var report struct {
		Written int
		Undo    string
	}
	must(t, json.Unmarshal([]byte(out.Stdout), &report))
	stored := func() int { return len(strings.Fields(c.ok(t, "get", "/k/", "--prefix", "--keys-only"))) }
	equal(t, stored(), report.Written)
	c.ok(t, append(strings.Fields(report.Undo)[1:], "--yes")...)
	equal(t, stored(), 0)
}

func TestFiles_ImportRefusesAHugeFile(t *testing.T) {
	t.Parallel()
	file := savedFile(t, "")
	must(t, os.Truncate(file, 1<<40))
	troupectl(t, harness.FreeAddress(t)).fails(t, "is larger than 128", "import", file)
}

func checkRandomKeysInFiles(t *testing.T, r revertRig) {
	random := rand.New(rand.NewPCG(1, 0))
	pieces := strings.Split("\n,\n,\r\n, ,\t,/,a,007,no,null,#,: ,',\",\\,---,é,😀,\u2028,\ufeff", ",")
	draw := func() string {
		var data []byte
		for range random.IntN(8) {
			data = append(data, pieces[random.IntN(len(pieces))]...)
			if random.IntN(10) == 0 {
				data = append(data, byte(random.Uint32()))
			}
		}
		return string(data)
	}
	want := map[string]keyState{}
	for range 300 {
		name, value := draw(), draw()
		r.put("/from/"+name, value)
		want["/to/"+name] = keyState{value: value}
	}
	text := r.ok(t, "export", "/from/")
	r.ok(t, "import", savedFile(t, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")), "--prefix=/to/", "--yes")
	r.expect("/to/", want)
	equal(t, r.ok(t, "export", "/to/"), strings.Replace(text, "/from/", "/to/", 1))

	last := r.write()
	r.stdin = r.ok(t, "export", "")
	matches(t, r.ok(t, "import", "-"), fmt.Sprintf("^0 to create, 0 to overwrite, %d unchanged", 2*len(want)))
	equal(t, r.write(), last)
}

func checkEditedFile(t *testing.T, r revertRig) {
	first := r.put("/k/same", "x")
	r.put("/k/other", "x")
	last := r.put("/k/id", "1")
	const text = "prefix: /k/\nkeys:\n  same: x\n  id: 007\n  new: no\n  empty: ''\n"
	file := savedFile(t, text)
	r.fails(t, `line 7: "id" is already on line 4`, "import", "--yes", savedFile(t, text+"  id: 8\n"))
	r.fails(t, "line 7: a key cannot be empty", "import", "--yes", "--prefix=", savedFile(t, text+"  '': 8\n"))
	r.fails(t, "standard input: it is empty", "import", "--yes", "-")
	r.fails(t, "looks like a flag", "import", file, "--yes", "--prefix", "--dry-run")
	r.fails(t, "add --yes", "import", file)
	matches(t, r.ok(t, "import", file, "--dry-run", "--yes"),
		`(?s)overwrite +/k/id\n.* -1\n +\+007\n.*2 to create, 1 to overwrite, 1 unchanged`)
	equal(t, r.write(), last)

	matches(t, r.ok(t, "import", file, "--yes", "-w=json"), `^{"kept":0,"written":3,.*"unchanged":1,"remaining":0}\n$`)
	equal(t, r.write(), last+3)
	equal(t, r.ok(t, "get", "/", "--prefix"), "/k/empty\n\n/k/id\n007\n/k/new\nno\n/k/other\nx\n/k/same\nx\n")
	equal(t, r.ok(t, "export", "/k/", fmt.Sprint("--rev=", first)), "prefix: /k/\nkeys:\n  same: x\n")
}

func checkKeysLeftOutOfFiles(t *testing.T, r revertRig) {
	lease := r.grant()
	lock := fmt.Sprintf("lock/%x", lease)
	r.put(lock, "holder", clientv3.WithLease(lease))
	r.put("service", "old", clientv3.WithLease(lease))
	r.put("secrets/db", "hunter2")
	const header = "prefix: \"\"\nkeys:\n"
	out := r.run(t, "export", "")
	equal(t, out.Stdout, header)
	matches(t, out.Stderr, `: 0\nSecrets .*: 1\nKeys with a lease .*: 1\nKeys of locks .*: 1\n$`)
	equal(t, r.ok(t, "export", "secrets/"), "prefix: secrets/\nkeys:\n")
	equal(t, r.ok(t, "export", "", "--include-leased"), header+"  service: old\n")

	secrets := savedFile(t, r.ok(t, "export", "secrets/", "--include-secrets"))
	matches(t, r.ok(t, "import", secrets, "--prefix=open/", "--dry-run"), `open/db\n +\(hidden.*\n1 to create`)
	matches(t, r.ok(t, "import", secrets, "--prefix=open/", "--dry-run", "--show-secrets"), `\+hunter2`)
	out = r.run(t, "import", "--yes", savedFile(t, header+"  service: new\n  secrets/db: hunter3\n  "+lock+": new\n"))
	equal(t, out.Code, 0)
	equal(t, strings.Contains(out.Stdout+out.Stderr, "hunter"), false)
	r.expect("", map[string]keyState{lock: {"holder", lease}, "service": {"new", lease}, "secrets/db": {"hunter3", 0}})
}

func checkFilesOfOneUser(t *testing.T, r revertRig) {
	r.put("/app/a", "own")
	r.put("/other/a", "foreign")
	for _, line := range []string{
		"user add app:pw", "role add app", "user grant-role app app", "role grant-permission app read /app/ --prefix",
		"role grant-permission app readwrite /app/a", "enable-auth --user=root:pw",
	} {
		r.ok(t, strings.Fields(line)...)
	}
	user := r.with("ETCDCTL_USER=app:pw")
	file := savedFile(t, "prefix: /app/\nkeys:\n  a: new\n  readonly: new\n")
	for _, args := range [][]string{{"export", ""}, {"export", "/other/"}, {"import", file, "-y", "--prefix=/other/"}} {
		out := user.run(t, args...)
		must(t, checkFailure(out, "permission denied"))
		equal(t, out.Stdout, "")
	}
	out := user.run(t, "import", file, "--yes")
	must(t, checkFailure(out, `incomplete: key "/app/readonly"`))
	matches(t, out.Stdout, `done:\noverwrite +/app/a\nTo undo.*\nKeys written: 1\nKeys that remain: 1\n$`)
	equal(t, user.ok(t, "export", "/app/"), "prefix: /app/\nkeys:\n  a: new\n")
}

func checkFailedExport(t *testing.T, r revertRig) {
	r.fill(3, "two\nlines\n")
	r.put("/k/large", strings.Repeat("x", 20_000))
	out := r.run(t, "export", "/k/", "--max-request-bytes=10000", "--max-recv-bytes=10000")
	equal(t, out.Code, 1)
	r.fails(t, "the export that wrote this has failed", "import", "--yes", savedFile(t, out.Stdout))
}

func checkWarningsInPlans(t *testing.T, r revertRig) {
	text := r.put("/k/a", "text")
	r.put("/k/a", `{"a":1,"b":2}`)
	r.put("/k/secrets/s", `{"a":1}`)
	plan := func(line string, flags ...string) string {
		return r.ok(t, append([]string{"import", "--dry-run", savedFile(t, "prefix: /k/\nkeys:\n  "+line)}, flags...)...)
	}
	const broken = `\n    Warning: The value is no longer JSON \(line 1, column \d\)(?s:.*)with a warning above: 1\n`
	matches(t, plan(`a: '{"a":1 "b":2}'`), broken)
	matches(t, plan(`secrets/s: '{"a":Q}'`), `^[^Q]*`+broken+`[^Q]*$`)
	matches(t, r.ok(t, "revert", "/k/", "--prefix", "--diff", "--dry-run", toRevision(text)), broken)
	equal(t, strings.Contains(plan(`a: '{}'`), "arning"), false)

	large := strings.Repeat("x", 1600_000)
	matches(t, plan("large: "+large), "Warning: A write of 1.5 MiB exceeds the members'")
	matches(t, plan("large: "+large[:20_000], "--max-request-bytes=10000"), "Warning: .* exceeds troupectl's")
	r.stdin = fmt.Sprintf(`{"key":"eA==","value":"%s%[1]s"}`, large)
	matches(t, r.run(t, "backup", "import", "--dry-run").Stderr, `^Warning: key "x": A write of 2.3 MiB exceeds`)
}

func checkUndoOfAnImport(t *testing.T, r revertRig) {
	lease := r.grant()
	r.fill(3, "old")
	r.put("/k/leased", "old", clientv3.WithLease(lease))
	out := r.run(t, "import", "--yes", savedFile(t, "prefix: /k/\nkeys: {0: file, 1: file, leased: file, new: file}"))
	matches(t, out.Stdout, "Keys written: 4\n$")
	r.put("/k/1", "client")
	r.deletePrefix("/k/2")
	equal(t, out.Stderr, "")
	r.paste(printedCommand(t, out.Stdout, "To undo"))
	r.expect("/k/", map[string]keyState{"/k/0": {value: "old"}, "/k/1": {value: "client"}, "/k/leased": {"old", lease}})
}
