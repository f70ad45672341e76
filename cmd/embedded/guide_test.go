package embedded_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/embedded"
)

func TestGuide_QuotesTheExamples(t *testing.T) {
	unindented := func(path string) string {
		text, err := os.ReadFile(path)
		must(t, err)
		return strings.ReplaceAll(string(text), "\t", "")
	}
	files, err := filepath.Glob("example_*_test.go")
	must(t, err)
	var source strings.Builder
	for _, file := range files {
		source.WriteString(unindented(file))
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(unindented("../../docs/developers.md"), -1)
	if len(blocks) < len(files) {
		t.Errorf("the guide has %d excerpts of %d files", len(blocks), len(files))
	}
	for _, block := range blocks {
		if !strings.Contains(source.String(), block[1]) {
			t.Errorf("no example has:\n%s", block[1])
		}
	}
}

func TestGuide_ResignsAtShutdownAndReturnsRefusals(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cluster, err := embedded.Start(ctx, embedded.Options{Members: 1})
	must(t, err)
	defer func() { must(t, cluster.Close()) }()
	client, err := connect(cluster.Endpoints())
	must(t, err)
	defer client.Close()

	running, shutDown := context.WithCancel(ctx)
	session, _, err := lead(running, client, "a")
	shutDown()
	must(t, err)
	must(t, session.Close())

	if err := placeOrder(ctx, client, ""); !errors.Is(err, rpctypes.ErrEmptyKey) || ctx.Err() != nil {
		t.Errorf("an empty key must be refused at once, got %v", err)
	}
}
