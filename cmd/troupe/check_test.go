package main

import (
	"strings"
	"testing"
)

func TestCheck_WarnsOfARetentionThatNeverApplies(t *testing.T) {
	for flags, warning := range map[string]string{
		"--auto-compaction-mode=revision --auto-compaction-retention=1h":   "1h keeps 3600000000000 revisions",
		"--auto-compaction-retention=-1h":                                  "nothing is compacted",
		"--auto-compaction-mode=revision --auto-compaction-retention=1000": "",
		"--auto-compaction-retention=1h":                                   "",
	} {
		var stdout, stderr strings.Builder
		status := runCheck(append(strings.Fields(flags), "--data-dir", t.TempDir()), nil, &stdout, &stderr)
		if got := stderr.String(); status != exitOK || !strings.Contains(got, warning) || (got == "") != (warning == "") {
			t.Errorf("%s: status %d, and %q", flags, status, got)
		}
	}
}

func TestParse_AcceptsBracketsAroundIPv4(t *testing.T) {
	o, err := parse([]string{"--name=m1", "--data-dir", t.TempDir(), "--initial-cluster=m1=http://[127.0.0.2]:2380",
		"--listen-peer-urls=http://[127.0.0.2]:2380", "--initial-advertise-peer-urls=http://127.0.0.2:2380",
		"--listen-client-urls=http://[127.0.0.2]:2379", "--advertise-client-urls=http://[127.0.0.2]:2379"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := o.node.AdvertiseClientURLs[0].String(); got != "http://127.0.0.2:2379" {
		t.Errorf("the member advertises %s", got)
	}
}
