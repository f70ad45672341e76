package backend

import (
	"context"
	"time"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

// populateRetry is the pause after a failure. Linux before 5.14 and other systems fail every time.
const populateRetry = time.Minute

// populateEnded is the report of the populate job.
type populateEnded struct{ err error }

func (populateEnded) backendMessage() {}

// populator maps the pages that the start has left, and those that are new; see dbfile.Populator.
type populator struct {
	part
	running   bool
	notBefore time.Time
}

// advance starts the job if there is work. Like the scrub it only reads through views, so a stop need not wait for it.
func (p *populator) advance() {
	file, ok := p.cfg.File.(dbfile.Populator)
	if !ok || p.running || !file.Unpopulated() || p.self.Now().Before(p.notBefore) {
		return
	}
	p.running = true
	env := p.environment
	p.self.Go(actors.Job[backendMessage]{Name: jobPopulate, Run: func(ctx context.Context) backendMessage {
		return populateEnded{populateAll(file, env.pacer(ctx))}
	}})
}

func populateAll(file dbfile.Populator, pace func() error) error {
	for file.Unpopulated() {
		if err := file.Populate(); err != nil {
			return err
		}
		if err := pace(); err != nil {
			return err
		}
	}
	return nil
}

// ended takes the job's report. Reads work without it, and report a failing disk themselves.
func (p *populator) ended(m populateEnded) {
	p.running = false
	if m.err != nil {
		p.notBefore = p.self.Now().Add(populateRetry)
		p.cfg.Logger.Debug().Err(m.err).Msg("the database's pages could not be mapped in advance")
	}
}
