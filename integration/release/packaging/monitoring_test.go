//go:build slow

package packaging

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"sigs.k8s.io/yaml"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const alertsFile = "../../../docs/deploy/alerts.yaml"

// query is a PromQL expression and the template that displays its labels.
type query struct{ name, expr, template string }

func alertQueries(t *testing.T) (queries []query) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Summary string }
			}
		}
	}
	must(t, yaml.Unmarshal([]byte(read(t, alertsFile)), &file))
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			rule := query{r.Alert, r.Expr, r.Annotations.Summary}
			if slices.Contains(queries, rule) {
				t.Errorf("the rule %s stands twice", r.Alert)
			}
			queries = append(queries, rule)
		}
	}
	if len(queries) == 0 {
		t.Fatal("no alerts")
	}
	return queries
}

func dashboardQueries(t *testing.T) (queries []query) {
	var file struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
	}
	must(t, json.Unmarshal([]byte(read(t, "../../../docs/deploy/dashboard.json")), &file))
	for _, panel := range file.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, query{panel.Title, target.Expr, target.LegendFormat})
		}
	}
	if len(queries) == 0 {
		t.Fatal("no panels")
	}
	return queries
}

var (
	metricName    = regexp.MustCompile(`(\w+)\{|\b((?:troupe|etcd|grpc_server|process)_\w+)`)
	labelMatcher  = regexp.MustCompile(`(\w+)[=!]~?"([^"]*)"`)
	templateLabel = regexp.MustCompile(`\{\{(?: \$labels\.)?(\w+)`)
)

// check reports the first metric, label or label value of the query that is missing from a scrape.
func (q query) check(scrape string) error {
	needles := []string{""}
	for _, m := range templateLabel.FindAllStringSubmatch(q.template, -1) {
		needles = append(needles, m[1]+"=")
	}
	for _, m := range labelMatcher.FindAllStringSubmatch(q.expr, -1) {
		for value := range strings.SplitSeq(m[2], "|") {
			needles = append(needles, fmt.Sprintf("%s=%q", m[1], value))
		}
	}
	for _, m := range metricName.FindAllStringSubmatch(q.expr, -1) {
		name := m[1] + m[2]
		if name == "up" || strings.HasPrefix(name, "process_") && runtime.GOOS != "linux" {
			continue
		}
		for _, needle := range needles {
			if strings.HasPrefix(needle, "job=") || strings.HasPrefix(needle, "instance=") {
				continue // Prometheus adds these
			}
			if !regexp.MustCompile(`\n` + name + `[ {](.*,)?` + regexp.QuoteMeta(needle)).MatchString(scrape) {
				return fmt.Errorf("%s: %s{%s} is not exported", q.name, name, needle)
			}
		}
	}
	return nil
}

// dropSeries applies the shipped relabeling rules to a scrape, as Prometheus does.
func dropSeries(t *testing.T, scrape string) string {
	var rules []struct {
		SourceLabels []string `json:"source_labels"`
		Regex        string
	}
	must(t, yaml.Unmarshal([]byte(read(t, "../../../docs/deploy/drop-series.yaml")), &rules))
	lines := strings.Split(scrape, "\n")
	for _, rule := range rules {
		drops := regexp.MustCompile("^(?:" + rule.Regex + ")$")
		lines = slices.DeleteFunc(lines, func(line string) bool {
			labels := map[string]string{"__name__": line[:strings.IndexAny(line+" ", "{ ")]}
			for _, m := range labelMatcher.FindAllStringSubmatch(line, -1) {
				labels[m[1]] = m[2]
			}
			var values []string
			for _, name := range rule.SourceLabels {
				values = append(values, labels[name])
			}
			return drops.MatchString(strings.Join(values, ";"))
		})
	}
	return strings.Join(lines, "\n")
}

func TestMonitoring_MetricsAreExported(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	// Some metrics exist only with peers, TLS, backups, a prefix quota, an audit log, an alarm or an overridden setting.
	cluster := clustertest.Start(t, clustertest.Options{})
	key, err := age.GenerateX25519Identity()
	must(t, err)
	args := []string{"--backup-dir", t.TempDir(), "--backup-url", t.TempDir(), "--quota-prefix-bytes", "/a/=1MB",
		"--audit-log", t.TempDir() + "/audit"}
	s := harness.Start(t, harness.Options{CA: testpki.NewCA("ca"),
		Args: slices.Concat(args, []string{"--backup-encrypt-to", key.Recipient().String()})})
	s.Terminate(t)
	s.SetArgs(args...) // the member keeps the key, which overrides its lack of one
	s.Start(t)
	_, err = pb.NewMaintenanceClient(s.Conn(t)).Alarm(harness.Context(t, timeout),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE})
	must(t, err)
	queries := append(alertQueries(t), dashboardQueries(t)...)
	harness.Eventually(t, timeout, "all metrics are exported", func() (err error) {
		_, single := s.Page(t, "/metrics")
		_, member := cluster.Members[0].Page(t, "/metrics")
		kept := dropSeries(t, single+member)
		for _, q := range queries {
			err = errors.Join(err, q.check(kept))
		}
		return err
	})
	_, scrape := s.Page(t, "/metrics")
	if dropped := strings.Count(scrape, "\n") - strings.Count(dropSeries(t, scrape), "\n"); dropped < 1500 {
		t.Errorf("only %d series are dropped", dropped)
	}
	for _, q := range []query{
		{expr: "troupe_actor_mailbox"},
		{expr: `troupe_actor_instances{kind=~"raft|absent"}`},
		{expr: "troupe_actor_instances", template: "{{ $labels.lane }}"},
	} {
		if q.check(scrape) == nil {
			t.Errorf("the check accepts %v", q)
		}
	}
}
