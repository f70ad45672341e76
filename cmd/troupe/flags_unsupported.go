package main

import "flag"

// notProvided are flags of etcd that this program does not take and will not, with the reason.
var notProvided = map[string]string{
	"discovery":       "v2 discovery is gone from etcd 3.7 too; name the members with --initial-cluster",
	"discovery-proxy": "v2 discovery is gone from etcd 3.7 too; name the members with --initial-cluster",
	"enable-v2":       "the v2 API is gone since etcd 3.6; leave it out",
	"proxy":           "the v2 proxy is gone since etcd 3.6; leave it out",
}

// ignoredFlags are those that etcd still reads, for old command lines, and does nothing with.
var ignoredFlags = []string{
	"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force", "max-result-buffer",
	"max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout", "retry-interval", "snapshot", "v", "vv",
	"test.coverprofile", "test.outputdir",
}

// ignoredKeys are further keys of old configuration files, which etcd skips like every key it does not know.
var ignoredKeys = []string{
	"discovery", "discovery-proxy", "proxy", "proxy-failure-wait", "proxy-refresh-interval", "proxy-dial-timeout",
	"proxy-write-timeout", "proxy-read-timeout", "enable-v2", "debug", "log-package-levels", "discovery-fallback",
	"v2-deprecation",
}

// ignoredValue is a flag of ignoredFlags. Its value is optional.
type ignoredValue struct{}

func (ignoredValue) String() string   { return "" }
func (ignoredValue) Set(string) error { return nil }
func (ignoredValue) IsBoolFlag() bool { return true }

// acceptOthers declares the flags of etcd that this version knows by name only.
func acceptOthers(fs *flag.FlagSet) {
	for _, name := range ignoredFlags {
		fs.Var(ignoredValue{}, name, "")
	}
}
