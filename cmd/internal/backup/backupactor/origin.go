package backupactor

import (
	"cmp"
	"maps"
	"slices"

	"troupe/cmd/internal/backup/continuous"
)

// recordOrigin saves c.bootstrap, which is how the data directory was created, in Config.OriginFile. Only the first
// start has that information, so later starts read it from the file.
func (c *core) recordOrigin() {
	if c.bootstrap != "" {
		c.emit(run{saveOrigin{c.bootstrap}})
	}
}

// adoptOrigin changes the member's origin, its record of how the cluster began, from Empty (bootstrapped without data)
// to Running (start not seen). It does so when the member joins a series, which is a succession of backup chains, that
// began in an already running cluster. The member may later begin a new chain of that series, in an object store that
// lacks the old chains. With the origin Empty, that chain would look like the backup of another, newly bootstrapped
// cluster.
func (c *core) adoptOrigin(series string) {
	if c.bootstrap == continuous.Empty && c.origins[series].Kind == continuous.Running {
		c.bootstrap = continuous.Running
		c.recordOrigin()
	}
}

// firstOrigin returns the origin to record in the first segment of a chain. series is "" if the chain begins a new
// series.
func (c *core) firstOrigin(series string, at continuous.RestorePoint) *continuous.Origin {
	origin, known := c.origins[series]
	if !known {
		origin = continuous.Origin{Kind: cmp.Or(c.bootstrap, continuous.Running), At: at}
	}
	return &origin
}

// nextOrigin returns the origin to record in the next segment. The origin describes how the current series, a
// succession of backup chains, began. Its field SameTimeline lists other series from the same cluster, and is updated
// from this member's comparisons of those series with its WAL.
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
