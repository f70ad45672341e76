package floods

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// Name selects the scenario.
	Name = "floods"
	// Title describes it in the list.
	Title = "one greedy client beside a modest one, alone, and beside another greedy one"

	floodKeys, floodValueBytes = 50_000, 500
	// floodWarmUp lets the greedy client's calls pile up before anything is measured.
	floodWarmUp = time.Second
)

// floods is the scenario with greedy clients. Each row has a fresh cluster, so that none inherits another's backlog,
// history or leases.
type floods struct {
	rows   []floodRow
	nodes  int
	length time.Duration
}

// Choose returns the scenario with the rows that the flags select.
func Choose(o runner.Options) ([]runner.Scenario, error) {
	rows, err := chooseFloodRows(o.Rows)
	if err != nil {
		return nil, err
	}
	f := floods{rows: rows, nodes: o.Nodes, length: o.Length}
	s := runner.Scenario{
		Name: Name, Title: Title, Play: f.play, Table: f.table,
		Limit: time.Duration(len(rows)) * (runner.TrialLimit + o.Length),
	}
	for _, r := range rows {
		_, figures := r.kind.layout()
		for _, c := range figures {
			s.Figures = append(s.Figures, report.Figure{Key: r.key(c)})
		}
	}
	return []runner.Scenario{s}, nil
}

func floodKey(i int) string { return fmt.Sprintf("/loaded/%06d", i) }

func (f floods) play(t *runner.Trial) error {
	t.Server.Close() // only its kind and directory are needed
	for _, r := range f.rows {
		if err := f.playRow(t, r); err != nil {
			return fmt.Errorf("row %s: %w", r.name, err)
		}
		_, figures := r.kind.layout()
		parts := make([]string, len(figures))
		for i, c := range figures {
			parts[i] = c.Key + " " + report.FormatValue(t.Values[r.key(c)], c.Digits)
		}
		t.Note("%-16s %s", r.name, strings.Join(parts, ", "))
	}
	return nil
}

func (f floods) playRow(t *runner.Trial, r floodRow) error {
	dir, err := os.MkdirTemp(filepath.Dir(t.Server.Dir), r.name)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	args := []string{runner.LargeQuotaFlag}
	if t.Profiles != "" {
		args = append(args, runner.PprofFlag)
	}
	options := harness.Options{Dir: filepath.Join(dir, "member"), Args: args}
	c, err := runner.StartCluster(options, clustertest.Of(f.nodes, t.Server.Kind)...)
	if err != nil {
		return err
	}
	defer c.Close()
	order, err := loadForFlood(t, c[0])
	if err != nil {
		return err
	}
	conns, _, err := c.Connect(t.Ctx) // also waits until all members have caught up
	if err != nil {
		return err
	}
	defer conns.Close()
	// With three members each client has a follower of its own.
	first, second := 1%f.nodes, 2%f.nodes
	order.Load, order.Callers = r.load.name, t.Count(r.load.callers, 4)
	order.Endpoint, order.From, order.Connections = c[first].Endpoint(), "127.0.0.2", 1
	var orders []greedyOrder
	if order.Callers > 0 {
		orders = append(orders, order)
	}
	if r.kind == twoGreedy {
		order.Endpoint, order.From, order.Connections = c[second].Endpoint(), "127.0.0.3", 4
		orders = append(orders, order)
	}
	greedy, err := startGreedy(t.Ctx, orders)
	if err != nil {
		return err
	}
	defer greedy.end()
	if _, err := greedy.poll(); err != nil {
		return err
	}
	if err := t.Sleep(floodWarmUp); err != nil {
		return err
	}
	defer c.Profile(t.Profiles, r.name)()
	if err := f.measure(t, r, greedy, pb.NewKVClient(conns[second])); err != nil {
		return err
	}
	for _, member := range c {
		if !member.Running() {
			return fmt.Errorf("a member has ended:\n%s", member.Log().Ending())
		}
	}
	return nil
}

// loadForFlood writes each key at a revision of its own, and returns an order that describes the data.
func loadForFlood(t *runner.Trial, server *harness.Server) (greedyOrder, error) {
	order := greedyOrder{Keys: t.Count(floodKeys, 100)}
	loading := &runner.Trial{Ctx: t.Ctx, Server: server}
	if err := runner.LoadRevisions(loading, order.Keys, floodKey, make([]byte, floodValueBytes)); err != nil {
		return order, err
	}
	var err error
	order.Revision, err = runner.Revision(loading)
	return order, err
}

// measure sets a row's figures. The flood lasts until the modest client has all its answers.
func (f floods) measure(t *runner.Trial, r floodRow, greedy greedyProcesses, kv pb.KVClient) error {
	before, err := greedy.poll()
	if err != nil {
		return err
	}
	var modest modestClient
	if r.kind == besideModest {
		modest.send(t.Ctx, kv, f.length)
	} else if err := t.Sleep(f.length); err != nil {
		return err
	}
	after, err := greedy.poll()
	modest.wait()
	if err := errors.Join(err, t.Ctx.Err()); err != nil {
		return err
	}
	var rates [2]float64
	var failed int64
	for i, last := range after {
		rates[i] = float64(last.Calls-before[i].Calls) / last.At.Sub(before[i].At).Seconds()
		failed += last.Failed - before[i].Failed
		if last.FirstFailure != "" {
			t.Note("%s: a greedy client's first error: %s", r.name, last.FirstFailure)
		}
	}
	if modest.err != nil {
		t.Note("%s: the modest client's first error: %v", r.name, modest.err)
	}
	t.Set(r.key(floodPut), modest.puts.Quantile(0.99))
	t.Set(r.key(floodGet), modest.gets.Quantile(0.99))
	t.Set(r.key(floodErrors), float64(modest.failed))
	t.Set(r.key(floodGreedyErrors), float64(failed))
	t.Set(r.key(floodRate), rates[0])
	t.Set(r.key(floodRateOfOne), rates[0])
	t.Set(r.key(floodRateOfFour), rates[1])
	t.Set(r.key(floodShare), 100*min(rates[0], rates[1])/max(rates[0], rates[1]))
	return nil
}
