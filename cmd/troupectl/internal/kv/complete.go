package kv

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

const (
	completionPageKeys = 200
	completionPagesMax = 50
)

// suggestKeys completes a key up to its next slash. It skips over the keys below a suggested prefix.
func suggestKeys(ctx context.Context, c *clientv3.Client, typed string) ([]string, cobra.ShellCompDirective) {
	var words []string
	from, end := cmp.Or(typed, unbounded), clientv3.GetPrefixRangeEnd(typed)
	for range completionPagesMax {
		page, err := c.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(completionPageKeys),
			clientv3.WithKeysOnly(), clientv3.WithSerializable())
		if err != nil {
			break
		}
		for _, pair := range page.Kvs {
			segment, _, deeper := strings.Cut(strings.TrimPrefix(string(pair.Key), typed), "/")
			word := typed + segment
			from = word + "\x00"
			if deeper {
				word += "/"
				from = clientv3.GetPrefixRangeEnd(word)
			}
			if cli.ShellSafe(word) {
				words = append(words, word)
			}
		}
		if !page.More {
			break
		}
	}
	words = slices.Compact(words)
	if len(words) == 1 && !strings.HasSuffix(words[0], "/") {
		return words, cobra.ShellCompDirectiveDefault
	}
	return words, cobra.ShellCompDirectiveNoSpace
}
