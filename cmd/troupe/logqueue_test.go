package main

import (
	"sync/atomic"
	"testing"
	"time"
)

type countingWriter struct{ lines atomic.Int64 }

func (w *countingWriter) Write(p []byte) (int, error) {
	for range w.lines.Add(1) % 1024 { // varies the moment at which the goroutine looks for the next line
		w.lines.Load()
	}
	return len(p), nil
}

// Each line is written while the output's goroutine is about to sleep, which is when a wake-up can be lost.
func TestLogSink_NoLineWaitsForTheNext(t *testing.T) {
	var out countingWriter
	sink := newSinkTo("json", &out)
	defer sink.close()
	for i, end := int64(0), time.Now().Add(2*time.Second); i < 500_000 && time.Now().Before(end); i++ {
		_, _ = sink.Write([]byte("line\n"))
		for spins, began := 1, time.Now(); out.lines.Load() <= i; spins++ {
			if spins%10_000 != 0 {
				continue
			}
			if time.Since(began) > 30*time.Second {
				t.Fatalf("line %d is held back", i)
			}
			time.Sleep(time.Since(began) / 2)
		}
	}
}
