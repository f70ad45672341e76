package member

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"troupe/cmd/node/autobootstrap"
	"troupe/proto"
)

func TestConfirmRestore(t *testing.T) {
	for name, c := range map[string]struct{ m3, backup string }{
		"unchanged": {"m3 3 empty accepts=5!", "5!"},
		"grown":     {"m3 3 empty accepts=5!", "6!"},
		"restarted": {"m3 3 empty", "5!"},
		"silent":    {"m3", "5!"},
		"has data":  {"m3 9 running", "5!"},
	} {
		cfg := &Config{AutoBootstrap: &AutoBootstrap{
			FindBackup: func(context.Context) BackupSearchResult { return BackupSearchResult{Backup: *parseBackup(c.backup)} },
			AskAll: func(context.Context, []string, autobootstrap.Question, time.Duration) []autobootstrap.Reply {
				return []autobootstrap.Reply{parseReply(strings.Fields("m2 2 empty accepts=5!")), parseReply(strings.Fields(c.m3))}
			},
		}}
		err := confirmRestore(t.Context(), cfg, run{autoBootstrap: cfg.AutoBootstrap,
			question: autobootstrap.Question{From: identity("m1", 1)},
			found:    &autobootstrap.Finding{IDs: []proto.MemberID{1, 2, 3}, Source: parseBackup("5!")}})
		if errors.Is(err, errOutdated) == (name == "unchanged") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
