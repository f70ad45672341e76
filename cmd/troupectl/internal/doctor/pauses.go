package doctor

import (
	"fmt"
	"math"
)

// pauses is the check that reports a member whose whole process was paused for longer than --max-pause within the last
// ten minutes. etcd and older releases of troupe lack the metric for that.
func (j *diagnosis) pauses() {
	j.check.Status = notApplicable
	for _, m := range j.scraped() {
		series := m.metrics.first("troupe_process_longest_pause_seconds")
		if series == nil {
			continue
		}
		j.check.Status = passed
		if longest := value(series); longest > j.limits.pause.Seconds() {
			j.find(warning, m, fmt.Sprintf("its process was paused for %.1fs within the last ten minutes", longest),
				"A pause can cause an election, and look like a slow disk or link. A process cannot see why it did not "+
					"run, so ask its host. The server log has the time of each pause. "+
					fmt.Sprintf("`troupectl doctor --max-pause %ds` accepts this one.", int(math.Ceil(longest))))
		}
	}
}
