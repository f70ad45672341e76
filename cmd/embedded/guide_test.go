package embedded_test

import (
	"cmp"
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
	imports := blocks[0][1]
	var excerpts strings.Builder
	for _, block := range blocks[1:] {
		excerpts.WriteString(block[1])
		if !strings.Contains(source.String(), block[1]) {
			t.Errorf("no example has:\n%s", block[1])
		}
	}
	importLine := regexp.MustCompile(`(?m)^(?:(\w+) )?"(?:.*/)?(\w+)"$`)
	for _, line := range importLine.FindAllStringSubmatch(source.String(), -1) {
		used := regexp.MustCompile(`\b` + cmp.Or(line[1], line[2]) + `\.[A-Z]`).MatchString(excerpts.String())
		if listed := strings.Contains(imports, line[0]); listed != used {
			t.Errorf("the guide's excerpts use %s: %t, but it imports that: %t", line[0], used, listed)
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
