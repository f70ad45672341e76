package main

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
)

const (
	stageAlpha = "ALPHA"
	stageBeta  = "BETA"

	gateAllAlpha          = "AllAlpha"
	gateAllBeta           = "AllBeta"
	gateCheckpoint        = "LeaseCheckpoint"
	gateCheckpointPersist = "LeaseCheckpointPersist"
	gateFastKeepAlive     = "FastLeaseKeepAlive"
	gateInitialCorrupt    = "InitialCorruptCheck"
	gateCompactHash       = "CompactHashCheck"
	gateLocalAddr         = "SetMemberLocalAddr"
	gatePriority          = "PriorityRequest"
	gateStopOnDefragment  = "StopGRPCServiceOnDefrag"
)

// knownGates are those of etcd 3.7, and NonBlockingDefrag, which is proposed for etcd 3.8. Both values are fine for it
// and for TxnModeWriteWithSharedBuffer: troupe's defragmentation never blocks, and the other is about how etcd copies.
var knownGates = map[string]string{
	gateAllAlpha:                   stageAlpha,
	gateAllBeta:                    stageBeta,
	gateCompactHash:                stageAlpha,
	gateFastKeepAlive:              stageBeta,
	gateInitialCorrupt:             stageAlpha,
	gateCheckpoint:                 stageAlpha,
	gateCheckpointPersist:          stageAlpha,
	"NonBlockingDefrag":            stageBeta,
	gatePriority:                   stageAlpha,
	gateLocalAddr:                  stageAlpha,
	gateStopOnDefragment:           stageAlpha,
	"TxnModeWriteWithSharedBuffer": stageBeta,
}

func onByDefault(gate string) bool { return knownGates[gate] == stageBeta && gate != gateAllBeta }

// gateValues is --feature-gates: Name=true,Name=false. Repetitions of the flag add up, and the last value of a name
// counts.
type gateValues struct {
	text  string
	given map[string]bool
	// experimental holds the gates that --experimental-* flags have set.
	experimental map[string]bool
}

// Set implements flag.Value. Its errors are etcd's, with the remedy.
func (v *gateValues) Set(s string) error {
	given := map[string]bool{}
	maps.Copy(given, v.given)
	for part := range strings.SplitSeq(s, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		name, word, ok := strings.Cut(part, "=")
		name, word = strings.TrimSpace(name), strings.TrimSpace(word)
		if !ok {
			return fmt.Errorf("missing bool value for %s: write %s=true or %s=false", name, name, name)
		}
		if knownGates[name] == "" {
			return fmt.Errorf("unrecognized feature gate: %s%s", name, didYouMeanOneOf(name, sortedKeys(knownGates)))
		}
		on, err := strconv.ParseBool(word)
		if err != nil {
			return fmt.Errorf("invalid value of %s, err: %w: give true or false", part, err)
		}
		given[name] = on
	}
	v.text, v.given = strings.Trim(v.text+","+s, ","), given
	return nil
}

// String implements flag.Value.
func (v *gateValues) String() string { return v.text }

// effective is the state of every gate: what was given, else what AllAlpha or AllBeta say, else the default.
func (v *gateValues) effective() map[string]bool {
	state, all := map[string]bool{}, map[string]string{stageAlpha: gateAllAlpha, stageBeta: gateAllBeta}
	for name, stage := range knownGates {
		state[name] = onByDefault(name)
		if on, ok := v.given[all[stage]]; ok {
			state[name] = on
		}
	}
	maps.Copy(state, v.experimental)
	maps.Copy(state, v.given)
	return state
}

// validate refuses combinations that etcd refuses.
func (v *gateValues) validate() error {
	state := v.effective()
	if state[gateCheckpointPersist] && !state[gateCheckpoint] {
		return fmt.Errorf("enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint: "+
			"add LeaseCheckpoint=true to --feature-gates=%s", v.text)
	}
	return nil
}

// help lists the gates.
func (v *gateValues) help() string {
	var b strings.Builder
	b.WriteString("Name=true or Name=false, comma-separated:")
	for _, name := range sortedKeys(knownGates) {
		fmt.Fprintf(&b, "\n%s (%s, default %t)", name, knownGates[name], onByDefault(name))
	}
	return b.String()
}
