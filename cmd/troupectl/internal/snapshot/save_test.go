package snapshot

import (
	"errors"
	"io"
	"io/fs"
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
		kept     string
	}{
		"the next night":          {6, []proto.MemberID{1, 2}, ""},
		"an idle cluster":         {5, []proto.MemberID{1, 2}, ""},
		"a replaced member":       {6, []proto.MemberID{2, 3}, ""},
		"no members to compare":   {6, nil, ""},
		"lost data":               {4, []proto.MemberID{1, 2}, ".rev5"},
		"restored from elsewhere": {1_000_000_002, []proto.MemberID{3, 4}, ".of-1"},
	} {
		file := backupOf(t, put(5, "a", "1"), member(1, false), member(2, false))
		var warning strings.Builder
		must(t, keepIfBetter(&warning, file, snapshotfile.Info{Revision: c.revision, Members: c.members}))
		if !exists(file+c.kept) || strings.Contains(warning.String(), "stays as") != (c.kept != "") {
			t.Errorf("%s: the file is kept: %t, with the warning %q", name, exists(file+c.kept), &warning)
		}
	}
}

func TestSave_KeepsOneFileForEachOtherCluster(t *testing.T) {
	dir := t.TempDir()
	for _, revision := range []byte{2, 3, 9, 4, 5} { // after the third night, both have lost their data
		for id := 1; id <= 2; id++ {
			saved := snapshotfile.Info{Revision: int64(revision), Members: []proto.MemberID{proto.MemberID(id)}}
			must(t, keepIfBetter(io.Discard, dir+"/f", saved))
			must(t, os.Rename(backupOf(t, put(revision, "a", "1"), member(id, false)), dir+"/f"))
		}
	}
	files, err := fs.Glob(os.DirFS(dir), "*")
	if got := strings.Join(files, " "); got != "f f.of-1 f.of-1.rev9 f.of-2 f.of-2.rev9" {
		t.Errorf("the files are %s: %v", got, err)
	}
}
