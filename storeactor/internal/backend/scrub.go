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
	// scrubRetry is the time until the next scrub, after a scrub that has neither passed nor halted the backend.
	scrubRetry = time.Hour
	// scrubRest sets the pauses of a scrub, the daily check of the whole database. A pause is scrubRest times as long as
	// the reading before it, up to scrubPauseMax. A scrub pauses even on an idle member, because nobody waits for it.
	scrubRest = 4
	// scrubPauseMax bounds a pause, so that a scrub on a slow disk is not reported as a stuck job.
	scrubPauseMax = 10 * time.Second
)

// scrubDue is the timer of the next scrub.
type scrubDue struct{}

// scrubEnded is the report of the scrub job.
type scrubEnded struct{ err error }

func (scrubDue) backendMessage()   {}
func (scrubEnded) backendMessage() {}

// scrubber checks the whole database against its checksums once a day. That finds corruption in data that nobody
// reads, while other members still have an intact copy.
type scrubber struct {
	part
	began time.Time
}

// passed records a successful check of the whole database, and schedules the next check.
func (s *scrubber) passed() {
	if _, ok := s.cfg.File.(dbfile.Checksummed); ok {
		s.metrics.lastCheck.Set(float64(s.self.Now().Unix()))
		s.self.Arm(timerScrub, scrubInterval, scrubDue{})
	}
}

// start starts the scrub job. The job reads only through views, which are revoked when the database is closed, so a
// stop need not wait for the job.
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

// ended handles the result of the scrub job. A result of corruption does not arrive here, because corruption halts
// the backend first.
func (s *scrubber) ended(m scrubEnded) {
	switch {
	case m.err == nil:
		s.cfg.Logger.Info().Str("took", s.self.Now().Sub(s.began).String()).Msg("the database matches its checksums")
		s.passed()
		return
	case errors.Is(m.err, dbfile.ErrOnlyCached):
		// Only the page cache still has intact data. Stopping would not help: the next start would read the cache too, and
		// a reboot would lose the only good copy.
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
