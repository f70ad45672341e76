package intake

// spareWatches is how many watches a stream may still create while memory is full, so that locks and clients with few
// watches keep working. That many watches take less memory than has already been reserved for the stream itself.
const spareWatches = 8

// StreamWatches counts the watches that one stream has created while memory was full. It is not safe for concurrent
// use.
type StreamWatches struct{ spared int }

// AdmitWatch checks that there is memory for one more watch, after the watch has passed its permission check. It fails
// with admission.ErrMemoryFull.
func (in *Intake) AdmitWatch(stream *StreamWatches) error {
	in.cfg.Admission.AwaitCollection()
	if in.cfg.Admission.FitsWatch() {
		stream.spared = 0
		return nil
	}
	if stream.spared < spareWatches {
		stream.spared++
		return nil
	}
	return in.cfg.Admission.AdmitWatch()
}
