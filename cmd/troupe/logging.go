package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"gopkg.in/natefinch/lumberjack.v2"

	"troupe/cmd/troupe/internal/hangup"
	"troupe/proto/printable"
)

// logLinesBuffered is how many lines wait for a slow log reader before the oldest are dropped. A line is a few hundred
// bytes, so this is well under a megabyte, and more than any burst the daemon logs in normal operation.
const logLinesBuffered = 4096

// logFlushMax is how long the end of the process waits for a reader that does not read.
const logFlushMax = 500 * time.Millisecond

// logTimeFormat is the form of etcd's `ts` field.
const logTimeFormat = "2006-01-02T15:04:05.999999Z0700"

// logSink is where log lines go: to each output through a queue of its own. Writing to it never blocks: a reader that
// stops reading, a full pipe for instance, costs lines of its own output, never a request and not the others' lines.
// What was lost is counted and said once there is room again.
type logSink struct {
	outputs []*lineWriter
	close   func()
}

// Dropped is how many lines were lost so far, of all outputs together.
func (s *logSink) Dropped() (lines uint64) {
	for _, w := range s.outputs {
		lines += w.dropped.Load()
	}
	return lines
}

// Write gives a line to every output. The line may be reused afterwards.
func (s *logSink) Write(line []byte) (int, error) {
	line = bytes.Clone(line)
	for _, w := range s.outputs {
		w.put(line)
	}
	return len(line), nil
}

// reopen makes the outputs that are files continue at their paths.
func (s *logSink) reopen() (err error) {
	for _, w := range s.outputs {
		switch out := w.out.(type) {
		case *hangup.LogFile:
			err = errors.Join(err, out.Reopen())
		case *lumberjack.Logger:
			err = errors.Join(err, out.Close()) // its next write opens the path
		}
	}
	return err
}

// newLogSink opens the outputs that validated options name.
func newLogSink(l *logOptions) (*logSink, error) {
	var outs []io.Writer
	targets, files := l.targets()
	for _, target := range targets {
		w, err := l.open(target, slices.Contains(files, target))
		if err != nil {
			return nil, err
		}
		outs = append(outs, w)
	}
	return newSinkTo(l.format, outs...), nil
}

// newSinkTo puts a queue between the logger and each of the outputs.
func newSinkTo(format string, outs ...io.Writer) *logSink {
	s, closing := &logSink{}, make(chan struct{})
	var flushed sync.WaitGroup
	for _, out := range outs {
		w := &lineWriter{format: format, out: out, queue: make(chan []byte, logLinesBuffered)}
		s.outputs = append(s.outputs, w)
		flushed.Go(func() { w.run(closing) })
	}
	s.close = sync.OnceFunc(func() {
		close(closing)
		flushing, done := context.WithTimeout(context.Background(), logFlushMax)
		go func() {
			defer done()
			flushed.Wait()
		}()
		<-flushing.Done()
	})
	return s
}

// open opens one output.
func (l *logOptions) open(target string, isFile bool) (io.Writer, error) {
	switch {
	case target == outputStdout:
		return os.Stdout, nil
	case target == outputJournal:
		return openJournal()
	case !isFile:
		return os.Stderr, nil
	}
	if l.rotate { // as etcd, and as the rotation does later when the directory is gone
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return nil, fmt.Errorf("open sink %q: %w: give --log-outputs a file that can be written", target, err)
		}
	}
	f, err := os.OpenFile(target, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open sink %q: %w: give --log-outputs a file that can be written", target, err)
	}
	if !l.rotate {
		return hangup.NewLogFile(f), nil
	}
	if err := f.Close(); err != nil {
		return nil, fmt.Errorf("open sink %q: %w", target, err)
	}
	return l.rotationOf(target)
}

// lineWriter writes the lines of one output in the form asked for, and says how many were lost before the next one
// that gets through. Only put is for other goroutines than that of run.
type lineWriter struct {
	format string
	out    io.Writer
	queue  chan []byte
	// dropped counts the lines that this output has lost, and reported those of them that it has told of.
	dropped  atomic.Uint64
	reported uint64
}

// put never waits for the output. If the queue is full it drops the oldest line: the last ones explain an exit.
func (w *lineWriter) put(line []byte) {
	for {
		select {
		case w.queue <- line:
			return
		default:
		}
		select {
		case <-w.queue:
			w.dropped.Add(1)
		default:
		}
	}
}

// run writes lines until closing is closed and the queue is empty.
func (w *lineWriter) run(closing <-chan struct{}) {
	for {
		select {
		case line := <-w.queue:
			_, _ = w.Write(line) // counts a failure itself
		case <-closing:
			if len(w.queue) == 0 {
				return
			}
		}
	}
}

func (w *lineWriter) Write(line []byte) (int, error) {
	err := w.report()
	if err == nil {
		_, err = w.out.Write(w.form(arrange(line)))
	}
	if err != nil { // a full disk, for instance
		w.dropped.Add(1)
	}
	return len(line), err
}

// report says how many lines were lost since it was said last.
func (w *lineWriter) report() error {
	lost := w.dropped.Load()
	if lost == w.reported {
		return nil
	}
	line := fmt.Appendf(nil, `{"level":"warn","ts":"%s","caller":"troupe/logging.go","msg":"log lines dropped: this `+
		`output of the log is too slow, or fails","dropped":%d}`+"\n", time.Now().Format(logTimeFormat), lost-w.reported)
	if _, err := w.out.Write(w.form(line)); err != nil {
		return err
	}
	w.reported = lost
	return nil
}

func (w *lineWriter) form(line []byte) []byte {
	line = printable.Line(line)
	if w.format == formatConsole {
		return consoleLine(line)
	}
	return line
}

// consoleLine is a line in the form of etcd's console format: time, level, place, message and the facts as JSON, with
// tabs between. What is no line of ours stays as it is.
func consoleLine(line []byte) []byte {
	decoder := json.NewDecoder(bytes.NewReader(line))
	var head [4]string
	if token, err := decoder.Token(); err != nil || token != json.Delim('{') {
		return line
	}
	for i, want := range []string{"level", "ts", "caller", "msg"} {
		var text string
		if key, err := decoder.Token(); err != nil || key != want || decoder.Decode(&text) != nil {
			return line
		}
		head[i] = printable.String(text)
	}
	facts := bytes.TrimRight(line[decoder.InputOffset():], "\n")
	out := strings.Join([]string{head[1], head[0], head[2], head[3]}, "\t")
	if len(facts) > len("}") {
		out += "\t{" + string(facts[1:])
	}
	return []byte(out + "\n")
}

// arrange brings time, place and message of a line, which zerolog writes behind the facts, to the front, as in etcd's
// lines: whoever reads them wants to know first when and what. It runs beside the daemon's work, in the goroutine that
// writes the log. A quote within a value is escaped, so the last unescaped `,"ts":"` is the key.
func arrange(line []byte) []byte {
	facts := bytes.IndexByte(line, ',')
	moment := bytes.LastIndex(line, []byte(`,"ts":"`))
	end := bytes.LastIndexByte(line, '}')
	if !bytes.HasPrefix(line, []byte(`{"level":"`)) || facts < 0 || moment <= facts || end < moment {
		return line
	}
	return slices.Concat(line[:facts], line[moment:end], line[facts:moment], line[end:])
}

// newLogger makes lines in the form of etcd's: level, ts, caller, msg and then the facts.
func newLogger(w io.Writer, level *logLevel) zerolog.Logger {
	zerolog.TimestampFieldName = "ts"
	zerolog.MessageFieldName = "msg"
	zerolog.TimeFieldFormat = logTimeFormat
	zerolog.CallerMarshalFunc = func(_ uintptr, file string, line int) string {
		return filepath.Base(filepath.Dir(file)) + "/" + filepath.Base(file) + ":" + strconv.Itoa(line)
	}
	return zerolog.New(w).Sample(level).With().Timestamp().Caller().Logger()
}
