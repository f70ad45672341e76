package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestBackup_RecordsOnlyAChosenRetention(t *testing.T) {
	t.Parallel()
	for _, isDefault := range []bool{true, false} {
		cfg, dir := testConfig(t), t.TempDir()
		cfg.Archive.URL = dir
		cfg.Archive.FlushInterval = 100 * time.Millisecond
		cfg.Archive.DefaultRetention = isDefault
		member, err := Assemble(cfg, Seams{Log: zerolog.Nop()})
		noError(t, err)
		noError(t, member.join(t.Context()))
		var segments []string
		waitUntil(t, "a segment is archived", func() bool {
			segments, _ = filepath.Glob(dir + "/*/log/000000000001")
			return len(segments) > 0
		})
		noError(t, member.Stop(t.Context()))
		segment, err := os.ReadFile(segments[0])
		noError(t, err)
		if recorded := bytes.Contains(segment, []byte(`"retention_ms"`)); recorded == isDefault {
			t.Errorf("DefaultRetention is %t, and the segment records a retention: %t", isDefault, recorded)
		}
	}
}
