package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"troupe/actors"
	"troupe/actors/actorstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// summarize returns the operation of each line, "lost N" for a loss, and "torn" for a line that is not JSON.
func summarize(text []byte) (lines []string) {
	for l := range bytes.Lines(text) {
		var r recordJSON
		if json.Unmarshal(l, &r) != nil {
			r.Operation = "torn"
		} else if r.Lost > 0 {
			r.Operation = fmt.Sprint(r.Kind, " ", r.Lost)
		}
		lines = append(lines, r.Operation)
	}
	return lines
}

// smallDisk accepts a limited number of bytes.
type smallDisk struct {
	data []byte
	free int
}

func (d *smallDisk) Write(p []byte) (int, error) {
	n := min(len(p), d.free)
	if d.data, d.free = append(d.data, p[:n]...), d.free-n; n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func (*smallDisk) Close() error { return nil }

func TestRecord_Format(t *testing.T) {
	got := recordLine(time.Unix(1, 0), &Record{Kind: Write, User: "a\nb", Remote: "[::1]:1", Operation: "Txn", Revision: 7,
		Targets: []Target{{Op: "put", Key: []byte("k"), Lease: 255}, {Key: []byte{0xff}, RangeEnd: []byte{0}}, {Member: 16}}})
	const want = `{"time":"1970-01-01T00:00:01.000000Z","kind":"write","user":"a\nb","remote":"[::1]:1",` +
		`"operation":"Txn","targets":[{"op":"put","key":"k","lease":"ff"},{"key_base64":"/w==","range_end":"\u0000"},` +
		`{"member":"10"}],"revision":7}` + "\n"
	if string(got) != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestRecord_Bounded(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for _, key := range []string{"k", long} {
		l := recordLine(time.Time{}, &Record{User: long, Targets: slices.Repeat([]Target{{Key: []byte(key)}}, 5000)})
		var r recordJSON
		must(t, json.Unmarshal(l, &r))
		if len(l) > 2*targetBytesMax || !r.Truncated || r.TargetsOmitted == 0 || len(r.Targets)+r.TargetsOmitted != 5000 {
			t.Errorf("%d bytes, truncated %t, %d targets, %d omitted", len(l), r.Truncated, len(r.Targets), r.TargetsOmitted)
		}
	}
}

func TestLog_AppendsRotatesAndDrains(t *testing.T) {
	path, steps := filepath.Join(t.TempDir(), "audit.log"), actorstest.NewStepper(1)
	must(t, os.WriteFile(path, []byte(`{"ti`), 0o600))
	l, err := Spawn(actors.NewSystem(actors.Config{Dispatcher: steps}), Config{Path: path})
	must(t, err)
	l.Record(Record{Operation: "before"})
	steps.Run(100)
	must(t, os.Rename(path, path+".1"))
	l.Record(Record{Operation: "after"})
	must(t, l.Stop(within(t)))
	for name, want := range map[string][]string{path + ".1": {"torn", "before"}, path: {"after"}} {
		if text, err := os.ReadFile(name); err != nil || !slices.Equal(summarize(text), want) {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("the new file: %v, %v", info, err)
	}
}

func TestLog_CountsOverflow(t *testing.T) {
	disk := &smallDisk{free: 1 << 30}
	l, err := spawn(actors.NewSystem(actors.Config{Dispatcher: actorstest.NewStepper(1)}), nil, &writer{out: disk})
	must(t, err)
	const records = 2500
	for range records { // the actor gets no turn, as with a stalled disk
		l.Record(Record{Targets: []Target{{Key: bytes.Repeat([]byte("k"), keyBytesMax)}}})
	}
	must(t, l.Stop(within(t)))
	lines, written, lost := summarize(disk.data), int(testutil.ToFloat64(l.written)), int(testutil.ToFloat64(l.lost))
	if written+lost != records || len(lines) != written+1 || !slices.Contains(lines, fmt.Sprint("lost ", lost)) {
		t.Errorf("%d lines, %d written, %d lost", len(lines), written, lost)
	}
}

func TestLog_RecoversFromAFullDisk(t *testing.T) {
	disk, steps, clock := &smallDisk{free: 100}, actorstest.NewStepper(1), actorstest.NewManualClock()
	l, err := spawn(actors.NewSystem(actors.Config{Dispatcher: steps, Clock: clock}), nil, &writer{out: disk})
	must(t, err)
	for _, operation := range []string{"a", "b", "c"} {
		l.Record(Record{Operation: operation})
		clock.Advance(gatherTime)
		steps.Run(100)
	}
	disk.free = 1000
	l.Record(Record{Operation: "d"})
	must(t, l.Stop(within(t)))
	if !slices.Equal(summarize(disk.data), []string{"a", "torn", "lost 2", "d"}) {
		t.Errorf("the log is\n%s", disk.data)
	}
}

func TestLog_GathersRecordsOnlyAfterAWrite(t *testing.T) {
	disk, steps, clock := &smallDisk{free: 1000}, actorstest.NewStepper(1), actorstest.NewManualClock()
	l, err := spawn(actors.NewSystem(actors.Config{Dispatcher: steps, Clock: clock}), nil, &writer{out: disk})
	must(t, err)
	for _, step := range []struct {
		pause           time.Duration
		operation, want string
	}{{0, "a", "[a]"}, {0, "b", "[a]"}, {gatherTime, "c", "[a b c]"}, {gatherTime, "", "[a b c]"}, {0, "d", "[a b c d]"}} {
		clock.Advance(step.pause)
		if step.operation != "" {
			l.Record(Record{Operation: step.operation})
		}
		steps.Run(100)
		if got := fmt.Sprint(summarize(disk.data)); got != step.want {
			t.Fatalf("%+v: the log has %s", step, got)
		}
	}
}

// within returns a context with a deadline, so that a call that is never answered fails its test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
