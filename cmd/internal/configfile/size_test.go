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

func TestRead_FoldsOnlyTheLevelsThatSettingsHave(t *testing.T) {
	path := t.TempDir() + "/deep.yaml"
	if err := os.WriteFile(path, []byte(strings.Repeat("{A: ", 1000)+"1"+strings.Repeat("}", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if folded := strings.Count(string(f.Folded), "a"); folded != foldedLevels {
		t.Errorf("%d levels are folded", folded)
	}
}
