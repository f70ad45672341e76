package main

import (
	"errors"
	"flag"
	"fmt"
	"strings"
)

// ignoredFlags are obsolete flags that etcd still accepts and ignores, so that old command lines keep working.
var ignoredFlags = []string{
	"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force", "max-result-buffer",
	"max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout", "retry-interval", "snapshot", "v", "vv",
	"test.coverprofile", "test.outputdir",
}

// legacyFlags declares the flags of features that etcd has removed. Existing manifests still set them, so they are
// parsed, and checkLegacy checks them.
func legacyFlags(fs *flag.FlagSet, _ *options) {
	const usage = "Ignored."
	fs.Bool("enable-v2", false, "Ignored: the v2 API is not served, and a member with v2 keys does not start.")
	fs.String("experimental-enable-v2v3", "", "Must be empty.")
	stages := []string{"not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"}
	fs.Var(choiceValue{new("write-only"), stages}, "v2-deprecation", usage)
	fs.String("discovery", "", "Ignored by a member that has data. A new one needs --initial-cluster instead.")
	fs.Var(choiceValue{new("exit"), []string{"exit", "proxy"}}, "discovery-fallback", usage)
	fs.String("discovery-proxy", "", usage)
	fs.String("proxy", "off", "Ignored by a member that has data. Must be off on a new one.")
	for _, name := range []string{"failure-wait", "refresh-interval", "dial-timeout", "write-timeout", "read-timeout"} {
		fs.Uint("proxy-"+name, 0, usage)
	}
}

var legacy = flagsOf(legacyFlags)

// isOld reports whether a flag is accepted only so that the settings of etcd 3.5 and 3.6 keep working.
func isOld(name string) bool {
	return strings.HasPrefix(name, experimental) || legacy.Lookup(name) != nil
}

// errWouldBootstrap is part of the error for a setting that would make the member bootstrap a cluster by mistake. It
// always stops the start: resolve, which otherwise drops a faulty variable or key that etcd would ignore, never does so
// to get past this error.
var errWouldBootstrap = errors.New("this member has no data, and would found a cluster of its own")

// checkLegacy warns that the legacy flags are ignored. It returns an error for a legacy flag if ignoring it would make
// the process do something other than it was told, such as run as a member instead of a proxy. As in etcd 3.5, a member
// that has data ignores --proxy and --discovery.
func (o *options) checkLegacy(fs *flag.FlagSet) (err error) {
	isNew := o.isNew()
	hasMembers := o.set["initial-cluster"] || o.set["discovery-srv"] || o.set["discovery-endpoints"]
	legacy.VisitAll(func(f *flag.Flag) {
		var reason error
		switch value := fs.Lookup(f.Name).Value.String(); {
		case f.Name == "proxy" && isNew && (value == "on" || value == "readonly"):
			reason = fmt.Errorf("%w; the v2 proxy is gone, so give its clients the members' URLs", errWouldBootstrap)
		case f.Name == "discovery" && isNew && value != "" && !hasMembers:
			reason = fmt.Errorf("%w; v2 discovery is gone, so name the members with --initial-cluster", errWouldBootstrap)
		case f.Name == "experimental-enable-v2v3" && value != "":
			reason = errors.New("the v2 API is gone; move its clients to v3, then remove the flag")
		case o.set[f.Name]:
			o.warn("--%s is ignored: there is no v2 API, proxy or discovery; leave it out", f.Name)
		}
		if reason != nil {
			err = errors.Join(err, usageError{fmt.Errorf("--%s is not provided: %w", f.Name, reason)})
		}
	})
	return err
}
