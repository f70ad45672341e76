// Package hangup handles SIGHUP, which logrotate and certificate hooks send to make a daemon reopen its files.
package hangup

import (
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"github.com/rs/zerolog"
)

// Handler reopens the log files and reloads the TLS files at each SIGHUP.
type Handler struct {
	log       zerolog.Logger
	reopenLog func() error
	reloadTLS atomic.Pointer[func()]
	signals   chan os.Signal
}

// Start handles the signal until Stop.
func Start(log zerolog.Logger, reopenLog func() error) *Handler {
	h := &Handler{log: log, reopenLog: reopenLog, signals: make(chan os.Signal, 1)}
	signal.Notify(h.signals, syscall.SIGHUP)
	go func() {
		for range h.signals {
			h.handle()
		}
	}()
	return h
}

// TLSLoaded is node.Seams.TLSLoaded.
func (h *Handler) TLSLoaded(reload func()) { h.reloadTLS.Store(&reload) }

// Stop leaves the signal ignored, so that it cannot cut off the last log lines.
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
	h.log.Info().Msg("received SIGHUP; it reopens log files and reloads TLS files, and other settings need a restart")
}
