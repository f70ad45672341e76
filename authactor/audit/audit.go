// Package audit writes the audit log. An actor appends one line of JSON to a file for each record.
//
// Requests never wait for the audit log. A record is lost if the actor's mailbox is full or the write fails. Lost
// records are counted in the metric troupe_audit_records_lost_total. Once writing works again, a line of kind "lost"
// reports their number too.
//
// The file is synced only when the actor stops. To rotate the log, rename or truncate the file, or set Config.MaxBytes.
package audit

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"

	"troupe/actors"
)

var (
	// mailboxBound holds about 40,000 typical records.
	mailboxBound = actors.Bound{Messages: 1 << 16, Bytes: 8 << 20}
	// writeBound limits one write to the file.
	writeBound = actors.Bound{Messages: 1024, Bytes: 256 << 10}
)

// gatherTime is how long the actor collects further records after a write, so that it can write them as one batch. Most
// of the cost of writing a single record is waking the actor and making the system calls.
const gatherTime = 20 * time.Millisecond

// Config configures the audit log.
type Config struct {
	// Path is the file. It is created with mode 0600; its directory must exist.
	Path string
	// MaxBytes, unless 0, is the size at which the file is rotated. It is renamed to have the suffix ".old", which
	// replaces any earlier file of that name.
	MaxBytes int64
	// Metrics may be nil.
	Metrics prometheus.Registerer
	// Logger gets a message when writes begin to fail, and when they succeed again.
	Logger zerolog.Logger
}

// message is what the audit actor receives. Usually it is an encoded record. With flush set, it marks the end of a
// mergeInterval, and makes the actor write one summary line for each caller that has caused too many records. The zero
// value only wakes the actor.
type message struct {
	line line
	// brief is a short form of the record. It is set only if the record may be merged with others; see merge.go.
	brief *recordJSON
	flush bool
}

// Size implements actors.Sized. A brief record is about as large as its line, or smaller.
func (m message) Size() int {
	if m.brief != nil {
		return 2 * cap(m.line)
	}
	return cap(m.line)
}

// Log is the client of the audit actor. It is safe for concurrent use.
type Log struct {
	ref           actors.Ref[message]
	clock         actors.Clock
	written, lost prometheus.Counter
	// unreported counts the lost records that no line of kind "lost" has reported yet.
	unreported atomic.Uint64
}

// Spawn opens the file and starts the actor.
func Spawn(sys *actors.System, cfg Config) (*Log, error) {
	file, err := openPath(cfg.Path)
	if err != nil {
		return nil, err
	}
	if _, rotatable := fileBehind(cfg.Path); cfg.MaxBytes > 0 && !rotatable {
		cfg.Logger.Warn().Msg("--audit-log-max-bytes has no effect, because --audit-log names a device, a pipe or a " +
			"descriptor")
	}
	out := &rotatingFile{pathFile: file, maxBytes: cfg.MaxBytes, logger: cfg.Logger}
	return spawn(sys, cfg.Metrics, &writer{out: out, torn: file.torn(), logger: cfg.Logger})
}

func spawn(sys *actors.System, registry prometheus.Registerer, w *writer) (*Log, error) {
	metrics := promauto.With(registry)
	w.log = &Log{
		clock: sys.Clock(),
		written: metrics.NewCounter(prometheus.CounterOpts{
			Name: "troupe_audit_records_written_total", Help: "Records written to the audit log."}),
		lost: metrics.NewCounter(prometheus.CounterOpts{
			Name: "troupe_audit_records_lost_total", Help: "Audit records lost to a full mailbox or a failed write."}),
	}
	w.merger = merger{}
	var err error
	w.log.ref, err = sys.Spawn(actors.Spec[message]{
		Name: "audit", Policy: actors.Batch[message](mailboxBound, writeBound), Pinned: true,
		Behavior: func() actors.Behavior[message] { return w },
		Tick:     func(int) message { return message{} },
	})
	if err != nil {
		return nil, errors.Join(err, w.out.Close())
	}
	return w.log, nil
}

// Record queues a record with the current time. It never blocks and keeps no reference to r.
func (l *Log) Record(r Record) {
	m := message{line: recordLine(l.clock.Now(), &r)}
	if r.Unprivileged {
		m.brief = briefOf(&r)
	}
	if l.ref.Whisper(actors.Normal, m) != nil {
		l.lose(1)
		l.ref.Tick() // the actor may have emptied its mailbox before the loss was counted
	}
}

// Stop writes the queued records and closes the file. It gives up when ctx ends.
func (l *Log) Stop(ctx context.Context) error { return l.ref.Stop(ctx) }

func (l *Log) lose(records int) {
	l.lost.Add(float64(records))
	l.unreported.Add(uint64(records))
}

// writer is the audit actor, which writes the records to the file.
type writer struct {
	log    *Log
	out    io.WriteCloser
	logger zerolog.Logger
	buffer []byte
	merger merger
	// torn means that the output ends in the middle of a line.
	torn    bool
	failing bool
}

func (*writer) Start(actors.Self[message]) error { return nil }

func (w *writer) Handle(self actors.Self[message], batch []message) {
	now := w.log.clock.Now()
	w.buffer = w.buffer[:0]
	for _, m := range batch {
		switch {
		case m.flush:
			w.buffer = w.merger.flush(now, w.buffer)
		case m.brief != nil:
			w.buffer = append(w.buffer, w.merger.admit(now, m.line, m.brief)...)
		default:
			w.buffer = append(w.buffer, m.line...)
		}
	}
	w.writeBuffer()
	if len(w.buffer) > 0 && !self.Armed("gather") {
		self.Arm("gather", gatherTime, message{})
	}
	self.Listen(actors.Normal, !self.Armed("gather"))
	if len(w.merger) > 0 && !self.Armed("flush") {
		self.Arm("flush", mergeInterval, message{flush: true})
	}
}

func (w *writer) writeBuffer() {
	w.reportLosses()
	if len(w.buffer) > 0 {
		n := w.write(w.buffer)
		w.log.written.Add(float64(bytes.Count(w.buffer[:n], []byte{'\n'})))
		w.log.lose(bytes.Count(w.buffer[n:], []byte{'\n'}))
	}
}

func (w *writer) Stop() {
	w.buffer = w.merger.flush(w.log.clock.Now(), w.buffer[:0])
	w.writeBuffer()
	if err := w.out.Close(); err != nil {
		w.logger.Error().Err(err).Msg("cannot close the audit log")
	}
}

func (w *writer) reportLosses() {
	if records := w.log.unreported.Swap(0); records > 0 {
		if l := lostLine(w.log.clock.Now(), records); w.write(l) < len(l) {
			w.log.unreported.Add(records)
		}
	}
}

// write appends lines and returns how many of their bytes were written.
func (w *writer) write(lines []byte) (n int) {
	var err error
	if w.torn {
		_, err = w.out.Write([]byte{'\n'})
	}
	if err == nil {
		n, err = w.out.Write(lines)
		w.torn = n > 0 && lines[n-1] != '\n'
	}
	switch {
	case err != nil && !w.failing:
		w.logger.Error().Err(err).Msg("cannot write the audit log; records are being lost")
	case err == nil && w.failing:
		w.logger.Info().Msg("the audit log is being written again")
	}
	w.failing = err != nil
	return n
}
