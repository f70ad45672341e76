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

// fewStreamsBytes is how much memory must be free for each open stream, if the streams are to count as few.
const fewStreamsBytes = 1 << 20

// These are shared by the process, as Go's run queue is.
var (
	ending   sync.Mutex
	yielding = make(chan struct{}, 4)
)

// Yield lets other goroutines run before a stream opens or ends, which is costly. If thousands did that at once, each
// step of every other call, and each message from a peer, would wait behind them in Go's run queue. So only a few
// callers are in that queue, and the others sleep.
func Yield() {
	yielding <- struct{}{}
	runtime.Gosched()
	<-yielding
}

// YieldIfCrowded is Yield on a connection with many streams, which its client may cancel all at once. New streams must
// call it too, or they could open faster than the old ones end.
func (s *Session) YieldIfCrowded() {
	if s.Streams() > endsPerYield {
		Yield()
	}
}

// FewStreams reports whether a watch stream may write 32 KiB at a time, which saves system calls. If its client stalls,
// it holds up to three times that in gRPC's buffers. All who do so were open when the last of them asked, so they hold
// about a tenth of what was free then.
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
