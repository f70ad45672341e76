package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"troupe/integration/bench/internal/floods"
	"troupe/integration/bench/internal/ordinary"
	"troupe/integration/bench/internal/report"
)

// headline is a row of the README's table, and the place of its figures in the manual.
type headline struct {
	title   string
	section report.Section
	// row is a part of the table's line.
	row, column string
}

var (
	readmeSection   = report.NamedSection("headlines")
	tlsPipeline     = report.NamedSection("pipeline nodes=3 tls=true")
	failoverSection = report.NamedSection("failover")
	// stamps finds each generated table, with its version if it has one.
	stamps = regexp.MustCompile(`<!-- begin.*-->\n\n(troupe [^;\s]+)?`)
)

var headlines = []headline{
	{"failed calls on the other members when the leader freezes, at 50 writes a second", failoverSection,
		"| frozen", "failed calls"},
	{"the longest call when the leader is killed, median, ms", failoverSection, "| killed |", "longest call p50, ms"},
	{"failed requests of about 520 while every sync of three members takes 1.2 s", report.NamedSection("slow-disk"),
		"| 3 | all | 1.2 s", "failed requests"},
	{"put p99 while another client keeps 500 puts of 200 kB in flight, ms", report.NamedSection(floods.Name),
		"| 500 puts of 200 kB", "modest put p99, ms"},
	{"CPU of three members at 400 writes and 400 reads a second, mutual TLS, % of a core",
		report.NamedSection(ordinary.Name), "| " + ordinary.RowTitle(ordinary.UsualRate), "CPU, % of a core"},
	{"Kubernetes-style writes per second, full pipeline, three members, mutual TLS", tlsPipeline, "| guarded", "calls/s"},
	{"linearizable reads per second, likewise", tlsPipeline, "| get", "calls/s"},
	{"peak anonymous memory of one member while 100 clients put, MiB", report.SpeedSection,
		"| put, 100 clients", "peak anonymous MiB"},
}

// writeReadme copies the headlines from the manual into the README. It runs in the repository's root.
func writeReadme() error {
	manual, err := os.ReadFile("docs/benchmarks.md")
	if err != nil {
		return err
	}
	table, err := readmeTable(string(manual))
	if err != nil {
		return err
	}
	return report.WriteTable("README.md", readmeSection, table)
}

func readmeTable(manual string) (string, error) {
	for _, stamp := range stamps.FindAllStringSubmatch(manual, -1) {
		if stamp[1] == "" {
			return "", fmt.Errorf("the table at %q does not say which version it measured", strings.TrimSpace(stamp[0]))
		}
	}
	usual := headlines[0].version(manual)
	var table strings.Builder
	table.WriteString("| | " + usual + " | etcd |\n|---|---|---|\n")
	for _, h := range headlines {
		figures := h.figures(manual)
		if len(figures) < 2 {
			return "", fmt.Errorf("the manual has no figures for %q", h.title)
		}
		if version := h.version(manual); version != usual {
			return "", fmt.Errorf("%q was measured with %s, and the first row with %s", h.title, version, usual)
		}
		table.WriteString("| " + h.title + " | " + strings.Join(figures[len(figures)-2:], " | ") + " |\n")
	}
	return table.String(), nil
}

// version returns the version that the headline's table has measured, or "".
func (h headline) version(manual string) string {
	_, section, _ := strings.Cut(manual, h.section.Begin)
	if stamp := stamps.FindStringSubmatch(h.section.Begin + section); stamp != nil {
		return stamp[1]
	}
	return ""
}

// figures returns a list that ends with troupe's figure and etcd's, or nil.
func (h headline) figures(manual string) []string {
	_, section, _ := strings.Cut(manual, h.section.Begin)
	section, _, _ = strings.Cut(section, h.section.End)
	column := -1
	for line := range strings.Lines(section) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case !strings.Contains(line, h.row):
			column = max(column, slices.Index(cells, h.column))
		case column >= 0 && column < len(cells):
			return strings.Split(cells[column], " / ")
		}
	}
	return nil
}
