package jsonapi

import "runtime"

// yielding is shared by the process, as Go's run queue is.
var yielding = make(chan struct{}, 4)

// yield lets other goroutines run before a stream opens or ends, which is costly. If thousands did that
// at once, each step of every other call would wait behind them in Go's run queue. So only a few are in that queue.
func (c *call) yield() {
	if c.route.ServerStreams {
		yielding <- struct{}{}
		runtime.Gosched()
		<-yielding
	}
}
