package configfile

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestRead_RefusesAHugeFile(t *testing.T) {
	path := t.TempDir() + "/db"
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<30)); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "larger than 4 MiB") {
		t.Errorf("got %v", err)
	}
}
