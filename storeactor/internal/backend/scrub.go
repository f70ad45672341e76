package backend

import (
	"context"
	"errors"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

const (
	// scrubInterval is the time from one full check of the database to the next.
	scrubInterval = 24 * time.Hour
	// scrubRetry is the time after a scrub that has neither passed nor found damage.
	scrubRetry = time.Hour
	// scrubRest is how many times longer a scrub pauses than it reads. It always pauses, since nobody waits for it.
	scrubRest = 4
	// scrubPauseMax keeps a scrub on a slow disk from showing as stuck.
	scrubPauseMax = 10 * time.Second
)

// scrubDue is the timer of the next scrub.
type scrubDue struct{}

// scrubEnded is the report of the scrub job.
type scrubEnded struct{ err error }

func (scrubDue) backendMessage()   {}
func (scrubEnded) backendMessage() {}

// scrubber checks the whole database once a day, so that damage to data which nobody reads is found while other members
// still have it.
type scrubber struct {
	part
	began time.Time
}

// passed records a full check, and plans the next.
func (s *scrubber) passed() {
	if _, ok := s.cfg.File.(dbfile.Checksummed); ok {
		s.metrics.lastCheck.Set(float64(s.self.Now().Unix()))
		s.self.Arm(timerScrub, scrubInterval, scrubDue{})
	}
}

// start runs the job. It only reads through views, which closing the database ends, so a stop need not wait for it.
func (s *scrubber) start() {
	s.began = s.self.Now()
	env := s.environment
	s.self.Go(actors.Job[backendMessage]{Name: jobScrub, Run: func(ctx context.Context) backendMessage {
		since := env.self.Now()
		return scrubEnded{env.cfg.File.(dbfile.Checksummed).Scrub(func(least time.Duration) error {
			actors.Progress(ctx)
			err := env.cfg.pause(ctx, max(least, min(scrubRest*env.self.Now().Sub(since), scrubPauseMax)))
			since = env.self.Now()
			return err
		})}
	}})
}

// ended takes the job's report. Damage does not arrive here, because it halts the backend.
func (s *scrubber) ended(m scrubEnded) {
	switch {
	case m.err == nil:
		s.cfg.Logger.Info().Str("took", s.self.Now().Sub(s.began).String()).Msg("the database matches its checksums")
		s.passed()
		return
	case errors.Is(m.err, dbfile.ErrOnlyCached):
		// A stop would not help: the next start would read the cache too, and a reboot would lose the only good copy.
		s.cfg.Logger.Error().Err(m.err).
			Msg("the disk is failing; defragmenting to write the database anew from the page cache; replace the disk")
		if finding, found := proto.FindingOf(m.err); found && s.cfg.Found != nil {
			s.cfg.Found(finding)
		}
		s.b.defrag.admit(&DefragmentFile{Reply: actors.NewReply[struct{}]()})
	case !s.b.stopping:
		s.cfg.Logger.Warn().Err(m.err).Msg("the database could not be checked")
	}
	s.self.Arm(timerScrub, scrubRetry, scrubDue{})
}
