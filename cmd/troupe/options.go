package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/url"

	"troupe/cmd/node"
)

// options is everything the command line can set: the member's configuration and what belongs to the process alone.
type options struct {
	node  node.Config
	log   logOptions
	gates gateValues

	configFile string
	version    bool
	// topLevelTLS names the TLS sections for which top-level keys of the file apply.
	topLevelTLS []string
	// misspelledVariable means that a variable applies whose name etcd would not recognize.
	misspelledVariable bool

	// metrics is "basic" or "extensive"; it becomes node.Config.ExtensiveMetrics.
	metrics string
	// priorities is --leader-priorities; this member's entry becomes node.Config.LeaderPriority.
	priorities string
	// set holds the flags that were given, by command line, environment or file.
	set map[string]bool
	// emptyPlace and idlePassword are the results of the functions of those names.
	emptyPlace, idlePassword string
	// mentions are the places that show which flags somebody wanted. See losses.
	mentions []mention
	// warnings and notes are to be logged once there is a log: what was ignored, and where values came from.
	warnings []string
	notes    []note
}

// note is a line at level info.
type note struct {
	text  string
	facts []fact
}

// fact is a key of a log line with its value.
type fact struct{ key, value string }

func defaultOptions() *options {
	return &options{
		node:    node.Default(),
		log:     defaultLogOptions(),
		metrics: "basic",
		set:     map[string]bool{},
	}
}

func (o *options) warn(format string, args ...any) {
	o.warnings = append(o.warnings, fmt.Sprintf(format, args...))
}

// finish turns what was read into a configuration that node can run, and says what is wrong with it.
func (o *options) finish(fs *flag.FlagSet) error {
	errs := []error{o.log.validate(), o.gates.validate(), o.checkLegacy(fs)}
	if o.node.CompactHashCheckTime <= 0 { // like etcd, even while the check is disabled
		errs = append(errs, fmt.Errorf("--compact-hash-check-time must be >0 (set to %v)", o.node.CompactHashCheckTime))
	}
	o.adjust()
	o.fill()
	o.log.warnOfRotation(o)
	if o.set[flagConfigFile] && o.configFile == "" {
		o.warn("--config-file is given without a path: no file is read")
	}
	if o.set["data-dir"] && o.node.DataDir == "" {
		o.warn("--data-dir is given without a path: the data is in ./%s.etcd", o.node.Name)
	}
	if o.node.Name == "" {
		o.warn("--name is empty: tools take a member without a name for one that has not started")
	}
	if o.set["log-rotation-config-json"] && !o.log.rotate {
		o.warn("--log-rotation-config-json has no effect without --enable-log-rotation")
	}
	if d := &o.node.Discovery; d.SRVName != "" && d.SRVDomain == "" && !o.set["initial-cluster"] {
		o.warn("--discovery-srv-name has no effect without --discovery-srv: give the DNS domain")
		if o.configFile == "" {
			o.node.InitialCluster = "" // as in etcd, a new member must not found a cluster of its own
		}
	}
	o.checkTracing(fs)
	return errors.Join(append(errs, o.choosePriority(), o.node.Validate())...)
}

// fill puts defaults where zero or nothing was given, as etcd has it for these flags.
func (o *options) fill() {
	c, standard := &o.node, node.Default()
	fillURLs(&c.ListenClientURLs, standard.ListenClientURLs)
	fillURLs(&c.ListenPeerURLs, standard.ListenPeerURLs)
	fillURLs(&c.AdvertiseClientURLs, standard.AdvertiseClientURLs)
	fillURLs(&c.AdvertisePeerURLs, standard.AdvertisePeerURLs)
	if o.set["listen-client-urls"] && !o.set["advertise-client-urls"] {
		c.AdvertiseClientURLs = nil
	}
	c.Archive.DefaultRetention = o.backsUp() && !o.set[flagRetention]
	c.ExtensiveMetrics = o.metrics == "extensive"
	gates := o.gates.effective()
	c.Features = gates
	c.LeaseCheckpoint, c.StopServingOnDefragment = gates[gateCheckpoint], gates[gateStopOnDefragment]
	c.WaitOnRenew, c.PriorityRequest = !gates[gateFastKeepAlive], gates[gatePriority]
	c.InitialCorruptCheck, c.CompactHashCheck = gates[gateInitialCorrupt], gates[gateCompactHash]
	c.SetMemberLocalAddr = gates[gateLocalAddr]
	if !o.set["initial-cluster"] || c.Name != standard.Name {
		c.Complete()
	}
	c.MaxConcurrentStreams = cmp.Or(c.MaxConcurrentStreams, standard.MaxConcurrentStreams)
	c.SnapshotCount = cmp.Or(c.SnapshotCount, standard.SnapshotCount)
	c.BatchLimit = cmp.Or(c.BatchLimit, standard.BatchLimit)
	c.CompactionBatchLimit = cmp.Or(c.CompactionBatchLimit, standard.CompactionBatchLimit)
}

// fillURLs gives an empty list its default.
func fillURLs(field *[]url.URL, value []url.URL) {
	if len(*field) == 0 {
		*field = value
	}
}

// dataDir is where the member's files are.
func (o *options) dataDir() string { return cmp.Or(o.node.DataDir, o.node.Name+".etcd") }
