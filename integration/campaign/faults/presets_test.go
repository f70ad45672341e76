//go:build long

package faults

import "regexp"

// preset narrows a run to some faults.
type preset struct {
	// pattern matches their names.
	pattern string
	// general allows overlaps, mixed clusters, five members, short election timeouts and restores.
	general bool
}

var presets = map[string]preset{
	"all": {general: true},
	// It needs no root.
	"chaos": {pattern: "^(kill|stop|freeze|pause|cut|drop|refuse|force|slow|hang|fill|remove|add|exchange|defrag)",
		general: true},
	"guarantees":         {pattern: "^(kill|freeze|pause|keep pausing|cut off) (the leader|a follower)$"},
	"writes-in-failover": {pattern: "^(kill|freeze|pause|cut off) the leader$"},
	"locks-in-failover":  {pattern: "take for dead"},
	"slow-disks":         {pattern: "^slow"},
	"resize":             {pattern: "memory"},
}

// faultsLike returns the faults whose names match.
func faultsLike(pattern string) (faults []fault) {
	wanted := regexp.MustCompile(pattern)
	for i := range actions {
		for _, aim := range actions[i].aims {
			if f := (fault{&actions[i], aim}); wanted.MatchString(f.String()) {
				faults = append(faults, f)
			}
		}
	}
	return faults
}

// each returns an episode for each fault whose name matches.
func each(pattern string) (episodes []episode) {
	for _, f := range faultsLike(pattern) {
		episodes = append(episodes, episode{f})
	}
	return episodes
}
