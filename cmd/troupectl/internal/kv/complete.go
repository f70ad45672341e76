package kv

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/listing"
)

const completionsMax = 10000

// suggestKeys returns the shell completions for a partly typed key. Each completion ends at the key's next slash, and
// the keys below such a prefix are skipped rather than read.
func suggestKeys(ctx context.Context, c *clientv3.Client, typed string) ([]string, cobra.ShellCompDirective) {
	var words []string
	query := listing.Query{Prefix: typed, Limit: completionsMax, Budget: time.Second}
	page, _ := listing.List(ctx, c, query, clientv3.WithSerializable()) // after an error, page has the entries read so far
	for _, entry := range page.Entries {
		if cli.ShellSafe(entry.Name) {
			words = append(words, entry.Name)
		}
	}
	if len(words) == 1 && !strings.HasSuffix(words[0], "/") {
		return words, cobra.ShellCompDirectiveDefault
	}
	return words, cobra.ShellCompDirectiveNoSpace
}
