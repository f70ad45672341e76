package usage

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"sync"
	"testing"
	"time"
)

var none = maps.All(map[string]*Connection{})

func names(rows []Row) string {
	var all []string
	for _, r := range rows {
		all = append(all, r.Name+"<"+r.Mostly+">")
	}
	return strings.Join(all, " ")
}

func TestPrefixesOf(t *testing.T) {
	long := strings.Repeat("x", 200)
	for key, want := range map[string]string{
		"/registry/pods/default/web": "/registry/ /registry/pods/", "/registry/pods/": "/registry/ /registry/pods/",
		"/registry/health": "/registry/ /registry/", "a/b/c/d": "a/ a/b/", "a/": "a/ a/", "/": "/ /", "/a": "/ /",
		"//a": "// //", "k": "(no prefix) (no prefix)", "\x00": "(no prefix) (no prefix)", "/a/" + long + "/b": "/a/ /a/",
	} {
		if root, prefix := prefixesOf([]byte(key)); string(root)+" "+string(prefix) != want {
			t.Errorf("%q has %q and %q, want %s", key, root, prefix, want)
		}
	}
}

func TestReport_RanksALargeReaderAboveAFrequentWriterAndForgets(t *testing.T) {
	m, reader, writer := NewMeter(0), new(Connection), new(Connection)
	open := maps.All(map[string]*Connection{"r": reader, "w": writer, "idle": {}})
	const end = 22 * time.Second
	for now := time.Duration(0); now < end; now += time.Second {
		for range 40 {
			m.Record(now, "app", writer, []byte("k"), &Counts{Calls: 1, ReceivedBytes: 20, Waited: time.Millisecond})
		}
		for range 3 {
			m.Record(now, "app", reader, []byte("/r/maps/"), &Counts{Calls: 1, SentBytes: 900_000, ScannedKeys: 100})
		}
	}
	r := m.Report(end, open)
	got := names(r.Clients) + " | " + names(r.Connections) + " | " + names(r.Prefixes)
	if got != "app</r/maps/> | r</r/maps/> w<(no prefix)> | /r/maps/<app> (no prefix)<app>" {
		t.Errorf("the rows are %s", got)
	}
	if math.Abs(r.Total.WaitedSeconds-0.04) > 1e-9 || r.Seconds != 7 || r.Total.Calls != 43 ||
		r.Total.SentBytes != 2_700_000 || r.Total.ReceivedBytes != 800 || r.Total.ScannedKeys != 300 {
		t.Errorf("the total of %v s is %+v", r.Seconds, r.Total)
	}
	if r = m.Report(end+2*window, open); len(r.Clients)+len(r.Connections)+len(r.Prefixes) > 0 || r.Total.Weight > 0 {
		t.Errorf("old calls remain: %+v", r)
	}
}

func TestReport_NamesAPartnerOnlyIfItHasAMajority(t *testing.T) {
	m := NewMeter(0)
	for i := range 300 {
		m.Record(0, "spread", nil, fmt.Appendf(nil, "/p%d/", i%3), &Counts{Calls: 1})
	}
	if r := m.Report(0, none); names(r.Clients) != "spread<>" || names(r.Prefixes[:1]) != "/p0/<spread>" {
		t.Errorf("%s, %s", names(r.Clients), names(r.Prefixes))
	}
}

// The heavy name has 1 % of the calls, and begins when the tables are full. That is a third or more of its bucket.
func TestReport_FindsAHeavyNameInAFloodOfOthers(t *testing.T) {
	m, call := NewMeter(0), &Counts{Calls: 1}
	for i := range 110_000 {
		m.Record(0, fmt.Sprint("client", i), nil, fmt.Appendf(nil, "/root%d/%d/k", i, i), call)
		if i >= 10_000 && i%100 == 0 {
			m.Record(0, "heavy", nil, []byte("/a/b/c"), call)
		}
	}
	r := m.Report(0, none)
	if len(r.Clients) != rowsMax || len(r.Prefixes) != rowsMax || r.Total.Calls != 111_000 {
		t.Fatalf("%d clients, %d prefixes, %+v", len(r.Clients), len(r.Prefixes), r.Total)
	}
	for want, row := range map[string]Row{"heavy": r.Clients[0], "/a/b/": r.Prefixes[0]} {
		if row.Name != want || row.Calls < 900 || row.Calls > 1000 {
			t.Errorf("want %s with 1,000 calls first, got %+v", want, row)
		}
	}
}

func TestReport_SumsUpManyLightPrefixesUnderTheirRoot(t *testing.T) {
	m := NewMeter(0)
	var callers sync.WaitGroup
	for caller := range 4 {
		callers.Go(func() {
			for i := range 2500 {
				m.Record(0, "a", nil, fmt.Appendf(nil, "/jobs/%d-%d/state", caller, i), &Counts{Calls: 1})
			}
			m.Report(0, none)
		})
	}
	callers.Wait()
	if first := m.Report(0, none).Prefixes[0]; first.Name != "/jobs/" || first.Mostly != "a" || first.Calls < 9900 {
		t.Errorf("first is %+v", first)
	}
}

func TestRecord_AllocatesNothingForNewNames(t *testing.T) {
	m, on, key := NewMeter(0), new(Connection), []byte("/aa/b/c")
	client := strings.Repeat("c", 1000)
	if n := testing.AllocsPerRun(1000, func() {
		key[1]++
		m.Record(0, client[key[1]:], on, key, &Counts{Calls: 1})
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkRecord(b *testing.B) {
	m, on, key := NewMeter(0), new(Connection), []byte("/registry/configmaps/default/settings")
	b.ReportAllocs()
	for now := time.Duration(0); b.Loop(); now += time.Microsecond {
		m.Record(now, "kube-apiserver", on, key, &Counts{Calls: 1, ReceivedBytes: 300, SentBytes: 30})
	}
}
