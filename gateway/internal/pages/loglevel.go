package pages

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// LogLevel reads and changes the level of the server log.
type LogLevel interface {
	Level() string
	SetLevel(name string) error
}

// logLevelBytesMax bounds the body of a PUT.
const logLevelBytesMax = 64

// serveLogLevel returns the handler of /debug/loglevel, which responds with the current log level. If changeable is
// set, a PUT first sets the level to the name in the request body.
func (p *Pages) serveLogLevel(changeable bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
		case r.Method != http.MethodPut:
			w.Header().Set("Allow", "GET, PUT")
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		case !changeable:
			http.Error(w, "the log level is changed on a debug port only (--debug-listen-urls)", http.StatusForbidden)
			return
		default:
			if err := p.setLogLevel(w, r); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
		}
		_, _ = fmt.Fprintln(w, p.cfg.LogLevel.Level())
	}
}

func (p *Pages) setLogLevel(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, logLevelBytesMax))
	// Check the context too: the caller may have lost the root role while the body was being read.
	if err := cmp.Or(err, context.Cause(r.Context())); err != nil {
		return err
	}
	before := p.cfg.LogLevel.Level()
	if err := p.cfg.LogLevel.SetLevel(strings.TrimSpace(string(body))); err != nil {
		return err
	}
	p.cfg.Log.Warn().Str("before", before).Str("now", p.cfg.LogLevel.Level()).Str("client", r.RemoteAddr).
		Msg("the log level was changed")
	return nil
}
