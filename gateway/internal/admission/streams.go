package admission

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
)

// endsPerYield is how many streams EndStreams ends before it yields the processor.
const endsPerYield = 64

// fewStreamsBytes is how much memory must be free for each open stream for FewStreams to return true.
const fewStreamsBytes = 1 << 20

// These variables are global because they protect Go's run queue, which the whole process shares.
var (
	ending   sync.Mutex
	yielding = make(chan struct{}, 4)
)

// Yield lets other goroutines run. Call it before opening or ending a stream, which takes much CPU time.
//
// If thousands of streams opened or ended at once, every step of every other call, and every message from a peer, would
// wait behind them in Go's run queue. So Yield lets only a few of its callers into the run queue at a time, and the
// others sleep.
func Yield() {
	yielding <- struct{}{}
	runtime.Gosched()
	<-yielding
}

// YieldIfCrowded calls Yield if the connection has many streams, because the client may cancel all of them at once.
// Streams must call it both when they end and when they open. Otherwise new streams could open faster than old ones
// end.
func (s *Session) YieldIfCrowded() {
	if s.Streams() > endsPerYield {
		Yield()
	}
}

// FewStreams reports whether so few streams are open that a watch stream may write 32 KiB at a time, which saves system
// calls.
//
// If the client of such a stream stalls, the stream holds up to three times that amount in gRPC's buffers. The total is
// still bounded. When the last of these streams called FewStreams, all of them were open, and 1 MiB was free for each.
// So together they hold about a tenth of the memory that was free then.
func (g *Gateway) FewStreams() bool { return g.Limits.Streams.Open()*fewStreamsBytes <= g.pool.free() }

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

// EndStreams ends the streams of a closed connection gradually. It does nothing if the connection has only a few.
//
// If a client with 100,000 watches dies, ending them takes seconds. With all their handlers in Go's run queue at once,
// raft's heartbeats would wait that long. So the streams end a few at a time, and one connection after another.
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
