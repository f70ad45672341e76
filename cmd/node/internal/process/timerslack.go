package process

import "github.com/rs/zerolog"

// TuneTimers lets the threads' sleeps be less exact, and says once what is in force.
func TuneTimers(log *zerolog.Logger) {
	slack, err := coarsenTimers()
	line := log.Info()
	if slack > 0 {
		line.Str("timer-slack", slack.String())
	}
	if err != nil {
		line.Str("not-coarsened", err.Error())
	}
	line.Msg("timer settings")
}
