package top

import (
	"regexp"
	"strings"
	"testing"

	"troupe/proto/loadreport"
)

// afterKeys returns the screen of a loaded cluster after some typing, with one line for each row.
func afterKeys(t *testing.T, typed string) string {
	row := func(name string, weight, calls float64) loadreport.Row {
		return loadreport.Row{Name: name, Weight: weight, Calls: calls}
	}
	f := frame{Members: []member{
		{Name: "m1", actors: []actor{{Name: "raft"}}, load: &loadreport.Report{Total: loadreport.Rates{Weight: 70},
			Prefixes:    []loadreport.Row{row("/small/", 40, 90), row("/large/", 30, 1)},
			Clients:     []loadreport.Row{{Name: "app\x1b[2J", Mostly: "/small/"}},
			Connections: []loadreport.Row{{Name: "10.0.0.1:5", Client: "app"}}}},
		{Name: "m2", load: &loadreport.Report{Total: loadreport.Rates{Weight: 30},
			Prefixes: []loadreport.Row{row("/large/", 30, 1)}}},
		{Name: "etcd"},
	}}
	keys := make(chan string, len(typed))
	readKeys(t.Context(), strings.NewReader(typed), keys)
	for len(keys) > 0 {
		f.press(<-keys)
		f.rank()
	}
	f.rank()
	screen := regexp.MustCompile(`\x1b\[\d+H\x1b\[K`).ReplaceAllString(paint(f.legend(), &f, 80, 24, true), "\n")
	return regexp.MustCompile(`(\x1b\[\d*m| )+`).ReplaceAllString(screen, " ")
}

func TestKeys_SwitchSortAndScroll(t *testing.T) {
	for typed, want := range map[string]string{
		"":             `(?s)PREFIX \n 60% 2 .*/large/.*/small/.*app\\x1b\[2J, mostly /small/.*:5 at m1 \(app\).*raft`,
		"\t":           `Tab: clients (.*\n)+.*CLIENT \n.*app.*\n\n`,
		"\x1b[D":       `Tab: actors (.*\n)+ \n MEMBER STATE`,
		"4s":           `by calls (.*\n)+.*PREFIX \n.*/small/ \n.*/large/`,
		"4\x1bOB":      `PREFIX \n.*/small/ \n\n`,
		"4jjjjjk":      `PREFIX \n.*/large/ \n.*/small/`,
		"\x1bOQ\x1bq3": `Tab: connections `, // neither F2 nor Alt-q quits
		"q3":           `Tab: overview `,
	} {
		if screen := afterKeys(t, typed); !regexp.MustCompile(want).MatchString(screen) {
			t.Errorf("after %q, want %s in\n%s", typed, want, screen)
		}
	}
}

func TestLoadLines_LinkAClientToItsKeysIn80Columns(t *testing.T) {
	rows := []loadreport.Row{{Name: "kube-apiserver-etcd-client", Mostly: "/registry/pods/"}}
	var f frame
	for f.order = range orders {
		line := f.loadLines("CLIENT", rows, 80)[1]
		if len(line) > 80 || !strings.HasSuffix(line, "mostly /registry/pods/") || strings.Contains(line, "%!") {
			t.Errorf("by %s: %q", orders[f.order].name, line)
		}
	}
}
