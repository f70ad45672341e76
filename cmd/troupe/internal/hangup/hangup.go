// Package hangup handles SIGHUP, which logrotate and certificate hooks send to make a daemon reopen its files.
package hangup

import (
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"
)

// Handler handles SIGHUP: it reopens the log files, and reloads the TLS files and the prefix quotas. A SIGHUP that
// comes from a closed terminal stops the member instead.
type Handler struct {
	log          zerolog.Logger
	reopenLog    func() error
	reloadQuotas func()
	reloadTLS    atomic.Pointer[func()]
	signals      chan os.Signal
}

// Start returns a Handler that handles SIGHUP until Stop is called. The Handler calls shutDown when the controlling
// terminal closes, unless the process runs under nohup.
func Start(log zerolog.Logger, reopenLog func() error, reloadQuotas, shutDown func()) *Handler {
	h := &Handler{log: log, reopenLog: reopenLog, reloadQuotas: reloadQuotas, signals: make(chan os.Signal, 1)}
	var polls <-chan time.Time
	if !signal.Ignored(syscall.SIGHUP) && probeTerminal() == nil {
		polls = time.Tick(terminalPoll)
	}
	signal.Notify(h.signals, syscall.SIGHUP)
	go h.run(polls, shutDown)
	return h
}

// run handles signals until Stop is called or the terminal has closed. polls is nil if there is no terminal to watch.
func (h *Handler) run(polls <-chan time.Time, shutDown func()) {
	var tty terminal
	for {
		signalled := false
		select {
		case <-polls:
		case _, signalled = <-h.signals:
			if !signalled {
				return
			}
			tty.signalled = time.Now()
		}
		if polls != nil && terminalGone() {
			tty.lost = time.Now()
			polls = nil
		}
		if tty.hungUp() {
			h.log.Info().Msg("the terminal has closed; stopping. Use nohup to outlive it")
			shutDown()
			return
		}
		if signalled {
			h.handle()
		}
	}
}

// TLSLoaded is node.Seams.TLSLoaded. It registers the function that reloads the TLS files.
func (h *Handler) TLSLoaded(reload func()) { h.reloadTLS.Store(&reload) }

// Stop ends the handling of SIGHUP. It leaves the signal ignored, so that a late SIGHUP cannot kill the process before
// the last log lines are written.
func (h *Handler) Stop() {
	signal.Ignore(syscall.SIGHUP)
	signal.Stop(h.signals)
	close(h.signals)
}

func (h *Handler) handle() {
	if err := h.reopenLog(); err != nil {
		h.log.Warn().Err(err).Msg("failed to reopen a log file; keeping the previous one")
	}
	if reload := h.reloadTLS.Load(); reload != nil {
		(*reload)()
	}
	h.reloadQuotas()
	h.log.Info().Msg("received SIGHUP; it reopens log files, and reloads TLS files and the prefix quotas of " +
		"--config-file. Other settings need a restart")
}
