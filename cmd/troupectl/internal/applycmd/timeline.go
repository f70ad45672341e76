package applycmd

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"troupe/cmd/troupectl/internal/planner"
	"troupe/raftactor"
	"troupe/raftactor/disk"
)

// parseTimeline reads the first sector of a member's WAL, in base64, and its file forced-out. What cannot be read stays
// unknown, because a damaged member must not keep the others from starting.
func parseTimeline(walHead, forcedOut string) (h planner.Timeline) {
	for word := range strings.FieldsSeq(forcedOut) {
		if id, err := strconv.ParseUint(word, 16, 64); err == nil {
			h.ForcedOut = append(h.ForcedOut, id)
		}
	}
	head, err := base64.StdEncoding.DecodeString(walHead)
	if err != nil || len(head) == 0 {
		return h
	}
	dir, err := os.MkdirTemp("", "troupe-apply-") // the WAL's reader takes a directory
	if err != nil {
		return h
	}
	defer func() { _ = os.RemoveAll(dir) }() // it holds nothing that the result depends on
	if os.WriteFile(filepath.Join(dir, "0000000000000000-0000000000000000.wal"), head, 0o600) == nil {
		meta, _ := raftactor.LookUpLogMeta(disk.ReadOnly(), dir)
		h.Cluster, h.Member = uint64(meta.Cluster), uint64(meta.Member)
	}
	return h
}
