package recoverycmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// begun returns a chain with a base and a put, whose last moment has an age, and the flag that names it.
func begun(t *testing.T, age time.Duration, recipients ...age.Recipient) (*backuptest.History, string) {
	dir := t.TempDir()
	store, err := objectstore.Open(dir, "")
	must(t, err)
	h := backuptest.New(t, store, 1, recipients...)
	h.Now = time.Now().Add(-age).Truncate(time.Millisecond)
	h.Run = &continuous.RunHeader{First: 1, Since: h.RestorePoint()}
	h.Base()
	h.Apply(backuptest.Put("k", "v", 0))
	h.Segment()
	return h, "--url=" + dir
}

func TestVerify_MaxAge(t *testing.T) {
	_, url := begun(t, 2*time.Hour)
	expect(t, 0, `is valid: every base above was restored, and the log after it replayed\n`, "verify", url,
		"--max-age=24h")
	expect(t, 1, `"valid":false.*old, and --max-age is 1h`, "verify", url, "--max-age=1h", "-w", "json")
	expect(t, 0, "is valid", "verify", url, "--max-age=1d")
	expect(t, 1, "old, and --max-age is 1h12m", "verify", url, "--max-age=0.05d")
	expect(t, 1, "must be positive", "verify", url, "--max-age=0")
	expect(t, 1, "positive duration", "verify", url, "--max-age=-1d")
	expect(t, 1, "positive duration", "verify", url, "--max-age=1M")
	_, url = begun(t, -48*time.Hour)
	expect(t, 1, "Doubtful times.*in the future", "verify", url, "--max-age=1h")
}

func TestVerify_EarlierTimelineWithAnotherKey(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	_, url := begun(t, time.Hour, key.Recipient())
	expect(t, 1, "cannot be checked with these keys.*--identity-file\n$", "verify", url)

	store, err := objectstore.Open(strings.TrimPrefix(url, "--url="), "")
	must(t, err)
	restored := backuptest.New(t, store, 2)
	restored.Now = time.Now().Truncate(time.Millisecond)
	restored.Origin = &continuous.Origin{Kind: continuous.Restored, At: restored.RestorePoint()}
	restored.Segment()
	if status, stderr := execute(t, io.Discard, "verify", url); status != 1 || strings.Contains(stderr, "delete") {
		t.Errorf("verify exits with %d, or suggests deleting the only chain with a base:\n%s", status, stderr)
	}
	restored.Base()
	expect(t, 1, "c1-0001 cannot be checked.*precedes the current history", "verify", url)
	expect(t, 0, "is valid", "verify", url, "--chain", restored.Chain)
}

func TestAllCommandsAgreeThatTheLatestRestorePointIsLost(t *testing.T) {
	h, url := begun(t, time.Hour)
	h.Apply(backuptest.Put("k", "lost", 0))
	h.Gap()
	h.Apply(nil)
	h.Segment()
	const lost = "the latest moment cannot be restored: chain c1-0002 has no usable base.*--to-revision 2"
	expect(t, 1, lost, "verify", url)
	expect(t, 1, lost, "export", "", url)
	expect(t, 0, lost, "list", url)
	expect(t, 0, `"latest":null`, "list", url, "-w", "json")
	h.Base()
	expect(t, 0, "is valid", "verify", url)
	expect(t, 0, "The latest moment is revision 3 .* in c1-0002", "list", url)
	h.Apply(backuptest.Put("k", "kept", 0))
	h.Segment()
	expect(t, 0, `"last_index":[1-9]\d*,"last_term":[1-9]`, "list", url, "-w", "json")
}

func TestList_PlaintextInAnEncryptedChain(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	for _, named := range []bool{true, false} {
		h, url := begun(t, time.Hour, key.Recipient())
		expect(t, 0, `"encrypted":true,"encryption":"yes"`, "list", url, "-w", "json")
		if !named {
			h.Run = nil
		}
		for _, recipients := range [][]age.Recipient{nil, {key.Recipient()}} {
			first := h.Segment().Segment.Number + 1
			if h.EncryptTo(recipients...); named {
				h.Run = &continuous.RunHeader{First: first, Since: h.RestorePoint()}
			}
			h.Apply(backuptest.Put("k", "v", 0))
		}
		h.Segment()
		expect(t, 0, "partly\n.*holds plaintext", "list", url)
		expect(t, 0, `"encrypted":false`, "list", url, "-w", "json")
	}
}

func TestDoubtfulTimesShowEverywhere(t *testing.T) {
	h, url := begun(t, 3*time.Hour)
	crashed := h.Now.Add(time.Minute).Format(time.RFC3339)
	h.Restart(time.Hour, backuptest.Put("k", "w", 0))
	expect(t, 0, "Doubtful times in c1-0001, from revision 2 .* to revision 3.*only --to-time", "list", url)
	expect(t, 0, `2  PUT +- +k\n.* 3  PUT +- +k  \(time doubtful\)\n`, "log", "", url)
	expect(t, 1, "could mean any revision from 2 to 3", "export", "", url, "--to-time", crashed)
}

func TestVerify_NamesTheFlagForMissingCredentials(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, name := range []string{
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SHARED_CREDENTIALS_FILE", "TROUPE_BACKUP_CREDENTIALS_FILE",
	} {
		t.Setenv(name, "")
	}
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	expect(t, 1, "no S3 credentials.* --credentials-file", "verify", "--url=s3://backups/a?endpoint="+server.URL)
}
