//go:build compat

package debugpage

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"troupe/actors"
	"troupe/integration/harness"
)

// clog is an actor that does not come back from its turn.
type clog struct{ release <-chan struct{} }

func (clog) Start(actors.Self[int]) error     { return nil }
func (clog) Stop()                            {}
func (c clog) Handle(actors.Self[int], []int) { <-c.release }

var firstAlarm = regexp.MustCompile(`(?s)id="alarms"[^>]*>\s*<section class="alarm (\w+)"><h3>([^<]+)</h3><p>([^<]*)`)

// TestPage_AMailboxAtItsBoundIsWhatOneSeesFirst: above the charts, whatever else goes on.
func TestPage_AMailboxAtItsBoundIsWhatOneSeesFirst(t *testing.T) {
	b := findBrowser(t)
	m := startMember(t)
	startLoad(t, m.client)
	release := make(chan struct{})
	ref, err := m.sys.Spawn(actors.Spec[int]{Name: "test/clogged",
		Policy:   actors.Reject[int](actors.Bound{Messages: 32, Bytes: 1 << 20}),
		Behavior: func() actors.Behavior[int] { return clog{release} }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		close(release)
		_ = ref.Stop(context.Background())
	})
	_ = ref.Tell(actors.Normal, 0)
	harness.Eventually(t, limit, "its turn has begun", func() error {
		if n := ref.Depth(actors.Normal); n > 0 {
			return fmt.Errorf("%d wait", n)
		}
		return nil
	})
	for n := range 40 {
		_ = ref.Tell(actors.Normal, n)
	}
	dom := b.dom(t, m.url+"/debug/actors")
	first := firstAlarm.FindStringSubmatch(dom)
	if first == nil || first[1] != "full" || !strings.HasPrefix(first[2], "test/clogged is full") ||
		!strings.Contains(first[3], "32 of 32 messages wait") {
		t.Errorf("the first thing on the page is %q", first)
	}
	if !strings.Contains(dom, `data-kind="test/clogged"><summary class="row full">`) {
		t.Error("its row is not marked")
	}
}

// TestPage_AStalledDiskIsNamedAsTheLogWriter: what is stuck is on top, with how long and with what.
func TestPage_AStalledDiskIsNamedAsTheLogWriter(t *testing.T) {
	b := findBrowser(t)
	m := startMember(t)
	l := startLoad(t, m.client)
	harness.Eventually(t, limit, "the load runs", func() error {
		if n := l.puts.Load(); n < 500 {
			return fmt.Errorf("%d puts so far", n)
		}
		return nil
	})
	m.disk.Set(true)
	began := time.Now()
	harness.Eventually(t, limit, "the log writer is stuck", func() error {
		if text := fetch(t, m.url+"/debug/actors?format=json"); !strings.Contains(text, `"stuck":1`) {
			return fmt.Errorf("%.300s", text)
		}
		return nil
	})
	dom := b.dom(t, m.url+"/debug/actors")
	first := firstAlarm.FindStringSubmatch(dom)
	if first == nil || first[1] != "stuck" || first[2] != "raft/wal is stuck" ||
		!regexp.MustCompile(`^Busy for [\d.]+ s with \w+\.`).MatchString(first[3]) {
		t.Errorf("%v after the disk stalled the first thing on the page is %q", time.Since(began), first)
	}
	m.disk.Set(false)
	awaitMatch(t, func() string { return fetch(t, m.url+"/debug/actors") }, `^ *raft/wal +normal`, `^raft/wal stalled`)
	awaitMatch(t, func() string { return fetch(t, m.url+"/debug/actors?only=history") }, `"kind":"raft/wal","seconds"`)
	awaitMatch(t, func() string { return b.dom(t, m.url+"/debug/actors") }, `<b>raft/wal stalled for [\d.]+ s</b>`,
		`<span class="stalled">raft/wal <`, `<path class="stalled" d="M`)
}
