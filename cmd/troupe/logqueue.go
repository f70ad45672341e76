package main

// logQueue holds the lines that wait for one output.
type logQueue struct {
	lines chan []byte
	out   *lineWriter
}

// put never waits for the output. If the queue is full it drops the oldest line: the last ones explain an exit.
func (q logQueue) put(line []byte) {
	for {
		select {
		case q.lines <- line:
			return
		default:
		}
		select {
		case <-q.lines:
			q.out.lose(1)
		default:
		}
	}
}

// run writes lines until closing is closed and the queue is empty.
func (q logQueue) run(closing <-chan struct{}) {
	for {
		select {
		case line := <-q.lines:
			_, _ = q.out.Write(line) // counts a failure itself
		case <-closing:
			if len(q.lines) == 0 {
				return
			}
		}
	}
}
