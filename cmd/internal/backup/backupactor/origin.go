package backupactor

import (
	"cmp"
	"maps"
	"slices"

	"troupe/cmd/internal/backup/continuous"
)

// recordOrigin notes in the data directory how it was bootstrapped, which only the first start can tell.
func (c *core) recordOrigin() {
	if c.bootstrap != "" {
		c.emit(run{saveOrigin{c.bootstrap}})
	}
}

// adoptOrigin drops the data directory's empty start once the member is in a series that began later. Otherwise a new
// chain of that series, in a store that lacks the old ones, would look like another cluster.
func (c *core) adoptOrigin(series string) {
	if c.bootstrap == continuous.Empty && c.origins[series].Kind == continuous.Running {
		c.bootstrap = continuous.Running
		c.recordOrigin()
	}
}

// firstOrigin returns the origin for the first segment of a chain. An empty series is a new one.
func (c *core) firstOrigin(series string, at continuous.RestorePoint) *continuous.Origin {
	origin, known := c.origins[series]
	if !known {
		origin = continuous.Origin{Kind: cmp.Or(c.bootstrap, continuous.Running), At: at}
	}
	return &origin
}

// nextOrigin returns the origin of the head's series, with what this member has found out about other series.
func (c *core) nextOrigin() *continuous.Origin {
	origin, sameTimeline := c.origins[c.chain.head.Series], map[string]bool{}
	for _, series := range origin.SameTimeline {
		sameTimeline[series] = true
	}
	maps.Copy(sameTimeline, c.otherChains.sameTimeline)
	origin.SameTimeline = nil
	for _, series := range slices.Sorted(maps.Keys(sameTimeline)) {
		if sameTimeline[series] && series != c.chain.head.Series && len(origin.SameTimeline) < sameTimelineMax {
			origin.SameTimeline = append(origin.SameTimeline, series)
		}
	}
	return &origin
}

// sameTimelineChanged reports whether the next segment would have another Origin.SameTimeline than the head.
func (c *core) sameTimelineChanged() bool {
	return !slices.Equal(c.nextOrigin().SameTimeline, c.origins[c.chain.head.Series].SameTimeline)
}
