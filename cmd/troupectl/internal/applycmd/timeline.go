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

// parseTimeline extracts a member's cluster ID and member ID from walHead, the first sector of a WAL segment in base64.
// It also parses forcedOut, the content of the file member/forced-out, which lists the members that --force-new-cluster
// has removed. Anything unreadable is left zero and causes no error, because one corrupt member must not keep apply
// from starting the others.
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
	dir, err := os.MkdirTemp("", "troupe-apply-") // LookUpLogMeta reads only from a directory
	if err != nil {
		return h
	}
	defer func() { _ = os.RemoveAll(dir) }() // a failed cleanup does not affect the result
	if os.WriteFile(filepath.Join(dir, "0000000000000000-0000000000000000.wal"), head, 0o600) == nil {
		meta, _ := raftactor.LookUpLogMeta(disk.ReadOnly(), dir)
		h.Cluster, h.Member = uint64(meta.Cluster), uint64(meta.Member)
	}
	return h
}
