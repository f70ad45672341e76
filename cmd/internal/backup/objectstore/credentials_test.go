package objectstore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/s3test"
)

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func keyLines(id, secret string) string {
	return fmt.Sprintf("aws_access_key_id = %s\naws_secret_access_key = %s\n", id, secret)
}

func TestCredentials_Precedence(t *testing.T) {
	f, home := s3test.NewFake(t), t.TempDir()
	wantKey := func(file, id string) {
		t.Helper()
		f.Set(s3test.Behavior{AccessKey: id})
		wantList(t, openWith(t, f.URL(""), file), "", "")
	}
	t.Setenv("HOME", home)
	wantFailures(t, openWith(t, f.URL(""), ""), "no S3 credentials")
	if requests, _ := f.Counts(); requests != 0 {
		t.Fatalf("%d requests without credentials", requests)
	}
	must(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	text := "[default]\n" + keyLines("home", "SECRET") + "[other]\n" + keyLines("profile", "SECRET")
	must(t, os.WriteFile(filepath.Join(home, ".aws", "credentials"), []byte(text), 0o600))
	wantKey("", "home")
	t.Setenv("AWS_PROFILE", "other")
	wantKey("", "profile")
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, keyLines("shared", "SECRET")))
	wantKey("", "shared")
	t.Setenv("AWS_ACCESS_KEY_ID", "env\n")
	wantFailures(t, openWith(t, f.URL(""), ""), "only one of")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "SECRET")
	wantKey("", "env")
	wantKey(writeFile(t, keyLines("option", "SECRET")), "option")
	wantFailures(t, openWith(t, f.URL(""), filepath.Join(home, "absent")), "no such file")
}

func TestCredentials_Rotate(t *testing.T) {
	t.Parallel()
	f, file := s3test.NewFake(t), writeFile(t, "")
	s := openWith(t, f.URL(""), file)
	wantFailures(t, s, "aws_access_key_id")
	for _, id := range []string{"old", "new"} {
		must(t, os.WriteFile(file, []byte(keyLines(id, "SECRET")), 0o600))
		f.Set(s3test.Behavior{AccessKey: id})
		wantList(t, s, "", "")
	}
}

func TestCredentials_FromAPipe(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	fmt.Fprint(w, keyLines(s3test.AccessKey, s3test.SecretKey))
	w.Close()
	url, file := s3test.NewFake(t).URL(""), fmt.Sprint("/dev/fd/", r.Fd())
	must(t, objectstore.CheckCredentials(url, file))
	s := openWith(t, url, file)
	must(t, s.Create(t.Context(), "1", nil))
	wantList(t, s, "", "1:0")
}
