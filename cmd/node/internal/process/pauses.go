package process

import (
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"

	"troupe/actors"
)

// ReportPauses logs and counts the times at which the whole process was paused for a second or more. It runs until stop
// is called.
func ReportPauses(system *actors.System, log *zerolog.Logger, metrics prometheus.Registerer) (stop func()) {
	total := promauto.With(metrics).NewCounter(prometheus.CounterOpts{
		Name: "troupe_process_pauses_total", Help: "Times that the process has used almost no CPU for 1 s or more.",
	})
	promauto.With(metrics).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "troupe_process_longest_pause_seconds", Help: "The longest pause of the process in the last ten minutes.",
	}, func() (longest float64) {
		for _, p := range system.Pauses() {
			longest = max(longest, p.Length.Seconds())
		}
		return longest
	})
	return system.WatchPauses(cpuTime, func(p actors.ProcessPause) {
		total.Inc()
		log.Warn().Stringer("took", p.Length.Round(100*time.Millisecond)).
			Msg("the process was paused; other warnings of this moment may only follow from that")
	})
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for bad arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
