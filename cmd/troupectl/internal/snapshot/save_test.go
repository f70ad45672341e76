package snapshot

import (
	"errors"
	"os"
	"strings"
	"testing"

	"troupe/cmd/troupectl/internal/cli"
)

func TestSaveRefusesAMembersDatabase(t *testing.T) {
	dir := t.TempDir() + "/member/snap"
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/db", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err := save(t.Context(), &cli.Env{}, dir+"/db", false)
	if err == nil || !strings.Contains(err.Error(), "database") {
		t.Errorf("got %v", err)
	}
}
