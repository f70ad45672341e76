package main

import (
	"strings"
	"testing"
)

func TestParse_InvalidTracingOnlyWarns(t *testing.T) {
	for setting, want := range map[string]struct {
		warning string
		enabled bool
		rate    int
	}{
		"sampling-rate=1000000":      {"", true, 1000000},
		"sampling-rate=1000001":      {"using 0", true, 0},
		"sampling-rate=-1":           {"using 0", true, 0},
		"address=unix:///otlp":       {"", true, 0},
		"address=http://127.0.0.1:1": {"tracing is off", false, 0},
	} {
		o, err := parse([]string{"--enable-distributed-tracing", "--distributed-tracing-address=127.0.0.1:1",
			"--distributed-tracing-" + setting}, nil)
		if err != nil {
			t.Fatal(setting, err)
		}
		warnings := strings.Join(o.warnings, "\n")
		if !strings.Contains(warnings, want.warning) || (warnings == "") != (want.warning == "") ||
			o.node.EnableTracing != want.enabled || o.node.TracingSamplingRate != want.rate {
			t.Errorf("%s: warnings %q, enabled %v, %+v", setting, warnings, o.node.EnableTracing, o.node)
		}
	}
}
