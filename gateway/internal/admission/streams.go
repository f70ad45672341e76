package admission

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
)

// endsPerYield is how many streams end together.
const endsPerYield = 64

// ending is shared by the process, as Go's run queue is.
var ending sync.Mutex

// AddStream counts an open stream until RemoveStream.
func (s *Session) AddStream(stream context.Context, end context.CancelCauseFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ends == nil {
		s.ends = make(map[context.Context]context.CancelCauseFunc)
	}
	s.ends[stream] = end
	s.streams.Add(1)
}

// RemoveStream undoes AddStream.
func (s *Session) RemoveStream(stream context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.ends, stream)
	s.streams.Add(-1)
}

// Streams returns the number of open streams.
func (s *Session) Streams() int64 { return s.streams.Load() }

// EndStreams ends the streams of a closed connection, unless they are few.
//
// If a client with 100,000 watches dies, ending them takes seconds. With all their handlers in Go's run queue, raft's
// heartbeats would wait that long. So the streams end a few at a time, one connection after another.
func (s *Session) EndStreams() {
	if s.Streams() <= endsPerYield {
		return
	}
	ending.Lock()
	defer ending.Unlock()
	s.mu.Lock()
	ends := slices.Collect(maps.Values(s.ends))
	s.mu.Unlock()
	for some := range slices.Chunk(ends, endsPerYield) {
		for _, end := range some {
			end(nil)
		}
		runtime.Gosched()
	}
}
