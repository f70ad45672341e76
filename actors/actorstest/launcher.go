package actorstest

// Launcher is an actors.JobDispatcher that lets a test decide when jobs run. Turns run in goroutines.
type Launcher struct {
	// Launch is given each job, with its name.
	Launch func(job string, run func())
}

// Schedule implements actors.Dispatcher.
func (*Launcher) Schedule(turn func()) { go turn() }

// Throughput implements actors.Dispatcher.
func (*Launcher) Throughput() int { return launcherThroughput }

// ScheduleJob implements actors.JobDispatcher.
func (l *Launcher) ScheduleJob(_, job string, run func()) { l.Launch(job, run) }

const launcherThroughput = 300
