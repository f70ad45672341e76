//go:build slow

package floods

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// TestMain lets the test binary stand in for the program as a greedy client's process.
func TestMain(m *testing.M) {
	if !slices.Contains(os.Args, GreedyFlag) {
		m.Run()
	} else if err := ServeGreedy(os.Stdin, os.Stdout); err != nil {
		panic(err)
	}
}

func TestChooseFloodRows_ByNameAndByKind(t *testing.T) {
	rows, err := chooseFloodRows("share, alone-gets,puts")
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	if got := fmt.Sprint(names); err != nil || got != "[puts alone-gets share-puts share-gets share-txns]" {
		t.Errorf("chose %s, %v", got, err)
	}
	if all, err := chooseFloodRows(""); err != nil || len(all) != 16 {
		t.Errorf("%d rows by default, %v", len(all), err)
	}
	if _, err := chooseFloodRows("puts,alone-none"); err == nil || !strings.Contains(err.Error(), "alone-none") {
		t.Errorf("an unknown row: %v", err)
	}
}

func TestFloodTable_HasATablePerKindAndMarksLosses(t *testing.T) {
	rows, err := chooseFloodRows("puts,share-gets")
	if err != nil {
		t.Fatal(err)
	}
	f, p := floods{rows: rows}, runner.Plan{Reference: harness.Baseline}
	troupe := report.Values{"puts/put": 2, "puts/get": 9, "puts/rate": 50, "share-gets/share": 95}
	other := report.Values{"puts/put": 100, "puts/get": 3, "puts/errors": 7, "puts/rate": 100, "share-gets/share": 25}
	tables := f.table(p, troupe, other, false) + f.table(p, troupe, nil, false)
	for _, want := range []string{
		"troupe / baseline", "| 5,000 puts of 256 bytes | 2.0 / 100.0 | **9.0** / 3.0 | 0 / 7 | **50.0** / 100.0 |",
		"greedy errors |\n|---|---|---|---|---|\n| 5,000 gets | 95 / 25 |", "| 5,000 gets | 95 / - |",
	} {
		if !strings.Contains(tables, want) {
			t.Errorf("no %q in\n%s", want, tables)
		}
	}
}

func TestFloodClients_CompleteEveryKindOfCall(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), runner.TrialLimit)
	defer cancel()
	server := harness.Start(t, harness.Options{})
	conns, err := rpc.Dial(server, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer conns.Close()
	order, err := loadForFlood(&runner.Trial{Ctx: ctx}, server)
	if err != nil || order.Revision <= int64(order.Keys) {
		t.Fatalf("loaded %+v, %v; want a revision for each key", order, err)
	}
	order.Endpoint, order.From, order.Connections, order.Callers = server.Endpoint(), "127.0.0.1", 2, 2
	for _, load := range floodLoads()[1:] {
		if err := load.call(ctx, conns[0], &order, 0); err != nil {
			t.Errorf("%s: %v", load.name, err)
		}
	}
	order.Load = "gets"
	greedy, err := startGreedy(ctx, []greedyOrder{order})
	if err != nil {
		t.Fatal(err)
	}
	defer greedy.end()
	for calls := int64(0); calls == 0; time.Sleep(modestInterval) {
		reports, err := greedy.poll()
		if err != nil || reports[0].Failed > 0 {
			t.Fatalf("the greedy process: %+v, %v", reports, err)
		}
		calls = reports[0].Calls
	}
}

func TestModestClient_CountsFailedCallsAndTimesThemFromWhenTheyWereDue(t *testing.T) {
	conns, err := rpc.Dial(harness.New(t, harness.Options{}), 1)
	if err != nil {
		t.Fatal(err)
	}
	conns.Close()
	var m modestClient
	m.send(t.Context(), pb.NewKVClient(conns[0]), 3*modestInterval)
	m.startAt(t.Context(), time.Now().Add(-time.Hour), func(context.Context) error { return nil }, &m.puts)
	m.wait()
	if m.failed != 6 || len(m.puts) != 4 || len(m.gets) != 3 || m.puts[3] < time.Hour {
		t.Errorf("%d failed, puts %v, gets %v", m.failed, m.puts, m.gets)
	}
}
