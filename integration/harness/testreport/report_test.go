package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestSummarize(t *testing.T) {
	line := func(action, test, output string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":"p","Test":%q,"Output":%q}`+"\n", action, test, output)
	}
	good := line("output", "TestA", "chatter") + line("pass", "TestA", "")
	end := line("output", "", "ok p\n") + line("pass", "", "")
	skip := func(reason string) string {
		return line("output", "TestB", "    b_test.go:9: "+reason+"\n") + line("skip", "TestB", "")
	}
	expected, err := parseSkips("# a comment\n\np TestRoot needs root\n")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ input, printed, problem string }{
		"pass":            {good + end, "ok p\n", ""},
		"expected skip":   {good + line("skip", "TestRoot", "") + end, "1 skipped", ""},
		"its subtest":     {good + line("skip", "TestRoot/x", "") + end, "1 skipped", ""},
		"unexpected skip": {good + line("output", "TestB", "why") + line("skip", "TestB", "") + end, "why", "p TestB"},
		"other tier":      {good + skip("is slow") + end, "1 skipped", ""},
		"similar reason":  {good + skip("the disk is slow") + end, "the disk", "not expected: p TestB"},
		"skipped subtest": {good + line("skip", "TestA/x", "") + end, "1 skipped", "not expected: p TestA/x"},
		"failure":         {good + line("output", "TestB", "why") + line("fail", "TestB", ""), "why", "p TestB\n\twhy"},
		"timeout":         {good + line("output", "TestB", "stacks") + line("fail", "", ""), "stacks", "failed: p"},
		"build failure":   {good + line("build-output", "", "x.go:1") + line("fail", "", ""), "x.go:1", "failed: p"},
		"no tests":        {line("skip", "", ""), "0 passed", "no test passed"},
		"plain text":      {"go: downloading\n" + good + end, "go: downloading", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			err := summarize(strings.NewReader(c.input), &out, expected, "is slow")
			if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
				t.Errorf("got error %v, want %q", err, c.problem)
			}
			if !strings.Contains(out.String(), c.printed) || strings.Contains(out.String(), "chatter") {
				t.Errorf("printed %q, want %q and nothing of a test that passed", out.String(), c.printed)
			}
		})
	}
}

func TestParseSkips_RequiresAReason(t *testing.T) {
	if _, err := parseSkips("p TestA\n"); err == nil {
		t.Error("a skip without a reason was accepted")
	}
}
