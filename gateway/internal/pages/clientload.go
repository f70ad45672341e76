package pages

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"troupe/gateway/internal/clusterview"
	"troupe/gateway/internal/usage"
	"troupe/proto/bytesize"
)

// The rows shown of each list (clients, key prefixes and connections). They are few enough that all three lists fit on
// one screen. The JSON form has more rows.
const loadRowsInText, loadRowsInHTML = 4, 6

// loadView is one immutable sample of the member's load by client, connection and key prefix. Its names are escaped for
// printing.
type loadView struct {
	Load usage.Report `json:"load"`
}

// loadTable is one list of a loadView, formatted.
type loadTable struct {
	Title string
	Rows  []loadRow
}

type loadRow struct {
	Name, Mostly, Agent                         string
	Percent                                     int
	Calls, Received, Sent, Scanned, WaitPerCall string
}

func (p *Pages) sampleLoad() (*loadView, time.Duration) {
	began, report := time.Now(), p.cfg.Member.Usage()
	for _, rows := range [][]usage.Row{report.Clients, report.Connections, report.Prefixes} {
		for i := range rows {
			for _, name := range []*string{&rows[i].Name, &rows[i].Client, &rows[i].Mostly, &rows[i].Agent} {
				if *name != "" {
					*name = formatKey([]byte(*name))
				}
			}
		}
	}
	return &loadView{report}, time.Since(began)
}

// Load returns a recent sample of this member's load by client, connection and key prefix. The caller must not change
// it.
func (p *Pages) Load() usage.Report { return p.load.get(p.sampleLoad).Load }

// clusterLoadView is the total load of the members that have responded. Missing has an explanation for each member that
// is left out.
type clusterLoadView struct {
	loadView
	Members []string `json:"members"`
	Missing []string `json:"missing"`
}

// sampleClusterLoad adds up the load of all members. Its second result, the CPU time from which cache.get derives a
// sample's lifetime, is 0, because the function spends most of its time waiting for peers and not on the CPU.
func (p *Pages) sampleClusterLoad() (*clusterLoadView, time.Duration) {
	loads := []*clusterview.MemberLoad{{Name: clusterview.Name(p.self()), Report: p.Load()}}
	if p.cluster != nil {
		loads = append(loads, p.cluster.OtherLoads(p.cfg.ID)...)
	}
	v := &clusterLoadView{Missing: []string{}}
	for _, m := range loads {
		if m.Err != nil {
			v.Missing = append(v.Missing, m.Name+" is left out: "+printable([]byte(m.Err.Error())))
			continue
		}
		v.Members = append(v.Members, m.Name)
		v.Load.Merge(m.Name, &m.Report)
	}
	return v, 0
}

// LoadTables returns the lists for the HTML page.
func (v *loadView) LoadTables() []loadTable { return v.tables(loadRowsInHTML) }

func (v *loadView) tables(rowsMax int) []loadTable {
	return []loadTable{v.table("client", v.Load.Clients, rowsMax), v.table("key prefix", v.Load.Prefixes, rowsMax),
		v.table("connection", v.Load.Connections, rowsMax)}
}

// table formats the first rowsMax rows. If the remaining load is over 1 % of the total, it adds one row for that rest.
func (v *loadView) table(title string, rows []usage.Row, rowsMax int) loadTable {
	t, rest := loadTable{Title: title}, v.Load.Total
	for _, r := range rows[:min(len(rows), rowsMax)] {
		t.Rows, rest = append(t.Rows, v.row(r)), rest.Without(r.Rates)
	}
	if rest.Weight > 0.01*v.Load.Total.Weight {
		t.Rows = append(t.Rows, v.row(usage.Row{Name: "(the rest)", Rates: rest}))
	}
	return t
}

func (v *loadView) row(r usage.Row) loadRow {
	return loadRow{Name: r.Label(), Agent: r.Agent, Percent: int(v.Load.Percent(r.Rates) + 0.5),
		Calls: formatSmallRate(r.Calls), Scanned: formatSmallRate(r.ScannedKeys), Mostly: r.Mostly,
		Received: bytesize.Format(int64(r.ReceivedBytes)), Sent: bytesize.Format(int64(r.SentBytes)),
		WaitPerCall: formatSeconds(r.WaitPerCall())}
}

// formatSmallRate formats a rate below 10 with one decimal, so that a rare call does not show as 0.
func formatSmallRate(rate float64) string {
	if rate > 0 && rate < 10 {
		return strconv.FormatFloat(rate, 'f', 1, 64)
	}
	return formatRate(&rate)
}

func (v *loadView) writeText(w io.Writer) {
	if v.Load.Total.Weight == 0 {
		_, _ = fmt.Fprintf(w, "no calls in the last %.0f s\n\n", v.Load.Seconds)
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, t := range v.tables(loadRowsInText) {
		_, _ = fmt.Fprintf(table, "load\tcalls/s\tin/s\tout/s\tkeys/s\twait\t%s\tmostly\n", t.Title)
		for _, r := range t.Rows {
			_, _ = fmt.Fprintf(table, "%d%%\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Percent, r.Calls, r.Received, r.Sent,
				r.Scanned, r.WaitPerCall, strings.TrimSpace(r.Name+" "+r.Agent), cmp.Or(r.Mostly, "-"))
		}
		_, _ = fmt.Fprintln(table)
	}
	_ = table.Flush()
}
