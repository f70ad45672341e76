package intake

// spareWatches is how many watches a stream may create while memory is full. They cost less than the stream is charged
// itself, and keep locks and modest clients working.
const spareWatches = 8

// StreamWatches counts the spare watches that one stream has used. It is for one goroutine.
type StreamWatches struct{ spared int }

// AdmitWatch comes before a permitted watch is created. It fails with admission.ErrMemoryFull.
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
