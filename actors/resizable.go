package actors

// Resizable returns a copy of a lane's policy whose limit in bytes can change at run time. The function bytes returns
// the current limit, which must be positive. It runs under the mailbox lock, so it must do no more than load a value.
// Lowering the limit drops no message that is already waiting.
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

// limit returns the lane's current bound.
func (l *lanePolicy[M]) limit() Bound {
	if l.bytes == nil {
		return l.bound
	}
	return Bound{Messages: l.bound.Messages, Bytes: l.bytes()}
}
