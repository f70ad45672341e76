package actors

// Resizable lets the bound in bytes of a lane change while its actors run. bytes must return a positive number. It runs
// under the mailbox lock, so it only loads a value. A lower bound drops nothing that waits already.
func Resizable[M any](lane Policy[M], bytes func() int64) Policy[M] {
	if lane.p == nil {
		return lane
	}
	resized := *lane.p
	resized.lanes[0].bytes = bytes
	if resized.two {
		resized.invalid = "only a single lane can be resized"
	}
	return Policy[M]{&resized}
}

// limit returns the bound that holds now.
func (l *lanePolicy[M]) limit() Bound {
	if l.bytes == nil {
		return l.bound
	}
	return Bound{Messages: l.bound.Messages, Bytes: l.bytes()}
}
