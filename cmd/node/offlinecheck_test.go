package node

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"troupe/cmd/internal/walmatch"
	"troupe/cmd/node/internal/bootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/datafiles"
	"troupe/raftactor/disk"
)

// `troupectl data verify` prints the result of Examine.
func TestOpen_GivesTheResultOfAnOfflineCheck(t *testing.T) {
	t.Parallel()
	sound := testConfig(t)
	sound.UnsafeNoFsync = false
	live(t, sound, 20)
	restoreInto(t, sound, backupOf(t, sound), "") // so that the WAL cannot rebuild the database
	live(t, sound, 20)
	const segment = "wal/0000000000000000-0000000000000000.wal"
	noError(t, os.Truncate(filepath.Join(sound.DataDir, "member", segment), 1<<16))
	const starts, refused, damaged = "starts", "refused", "damaged"
	empty := func([]byte) []byte { return nil }
	for name, c := range map[string]struct {
		file string
		edit func([]byte) []byte // nil removes the file
		want string
	}{
		"database removed":   {"snap/db", nil, damaged},
		"both removed":       {"*/*[bl]", nil, damaged}, // snap/db and wal/*.wal
		"database emptied":   {"snap/db", empty, damaged},
		"database truncated": {"snap/db", func(b []byte) []byte { return b[:9000] }, damaged},
		"value changed": {"snap/db", func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte("\x2a\x01v"), []byte("\x2a\x01w"))
		}, damaged},
		".snap file emptied":  {"snap/0000000000000001-0000000000000001.snap", empty, starts},
		"--wal-dir forgotten": {"wal", nil, refused},
		"segment removed":     {segment, nil, damaged},
		"segment emptied":     {segment, empty, damaged},
		"tail zeroed":         {segment, func(b []byte) []byte { clear(b[1024:]); return b }, damaged},
		"next segment empty":  {"wal/0000000000000001-0000000000000099.wal", empty, starts},
		"foreign bytes": {segment, func(b []byte) []byte {
			return append(b[:(len(bytes.TrimRight(b, "\x00"))+7)&^7], strings.Repeat("foreign", 99)...)
		}, starts},
	} {
		cfg := sound
		cfg.DataDir = t.TempDir()
		copyDir(t, sound.DataDir, cfg.DataDir)
		path := filepath.Join(config.DataDir(&cfg), "member", c.file)
		content, _ := os.ReadFile(path) // some cases create the file
		matches, err := filepath.Glob(path)
		noError(t, err)
		for _, match := range matches {
			noError(t, os.RemoveAll(match))
		}
		if c.edit != nil {
			noError(t, os.WriteFile(path, c.edit(content), 0o600))
		}
		check := func(who string, err error) {
			if (err == nil) != (c.want == starts) || datafiles.IsDamage(err) != (c.want == damaged) {
				t.Errorf("%s: want %q from %s, got %v", name, c.want, who, err)
			}
		}
		seams := Seams{Log: zerolog.Nop()}.withDefaults(&cfg)
		for range 2 { // a start must not change the verdict
			check("the check", walmatch.Dir{Disk: disk.ReadOnly(), Data: cfg.DataDir}.Examine().Refusal())
			f, err := datafiles.Open(&cfg, seams.files(), func(bool) (bootstrap.Plan, error) {
				return bootstrap.For(t.Context(), &cfg, nil, seams.Log)
			})
			check("the start", err)
			if err == nil {
				noError(t, f.Close())
			}
		}
	}
}
