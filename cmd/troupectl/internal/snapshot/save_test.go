package snapshot

import (
	"errors"
	"os"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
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

func TestSave_KeepsAFileThatMayBeBetter(t *testing.T) {
	for name, c := range map[string]struct {
		revision int64
		members  []proto.MemberID
		kept     bool
	}{
		"the next night":          {6, []proto.MemberID{1, 2}, false},
		"an idle cluster":         {5, []proto.MemberID{1, 2}, false},
		"a replaced member":       {6, []proto.MemberID{2, 3}, false},
		"no members to compare":   {6, nil, false},
		"lost data":               {4, []proto.MemberID{1, 2}, true},
		"restored from elsewhere": {1_000_000_002, []proto.MemberID{3, 4}, true},
	} {
		file := backupOf(t, put(5, "a", "1"), member(1, false), member(2, false))
		var warning strings.Builder
		must(t, keepIfBetter(&warning, file, snapshotfile.Info{Revision: c.revision, Members: c.members}))
		if exists(file+".rev5") != c.kept || strings.Contains(warning.String(), "stays as") != c.kept {
			t.Errorf("%s: the file is kept: %t, with the warning %q", name, exists(file+".rev5"), &warning)
		}
	}
}
