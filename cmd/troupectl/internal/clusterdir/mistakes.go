package clusterdir

import (
	"fmt"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/planner"
)

// mistakes returns the reasons why a member must not get its settings, each with its remedy. The daemon would start
// with these settings, but would not do what the operator meant.
func (d *Dir) mistakes(m Member, s planner.Settings) (found []string) {
	retention := Text(s, "auto-compaction-retention")
	period, _ := time.ParseDuration(strings.TrimSpace(retention)) // a plain number is no duration
	if Text(s, "auto-compaction-mode") == "revision" && period > 0 {
		found = append(found, fmt.Sprintf("auto-compaction-mode is revision, but auto-compaction-retention is the "+
			"duration %s, so nothing would ever be compacted. Set auto-compaction-retention to a number of revisions, "+
			"or remove auto-compaction-mode", retention))
	}
	return found
}

// checkNewSettings refuses the settings of init if they have a mistake. All members have the same ones at that point.
func (d *Dir) checkNewSettings() error {
	for _, m := range d.Members {
		if found := d.mistakes(m, ParseConfig(d.Render(m, planner.Arrival{})).Settings); len(found) > 0 {
			return fmt.Errorf("--set: %s", found[0])
		}
	}
	return nil
}
