package wire

import (
	"iter"

	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// Responses splits f, a batch of encoded watch events, at the offsets in f.Boundaries, and yields the revision and the
// encoded events of each resulting response. The yielded slice is valid only until the next iteration.
func Responses(f *upstream.WatchFrame) iter.Seq2[proto.Revision, [][]byte] {
	return func(yield func(proto.Revision, [][]byte) bool) {
		var events [][]byte
		var chunk []byte
		rest := f.Events
		at := 0
		for _, boundary := range f.Boundaries {
			events = events[:0]
			for at < boundary.End {
				if len(chunk) == 0 {
					chunk, rest = rest[0], rest[1:]
				}
				n := min(len(chunk), boundary.End-at)
				events = append(events, chunk[:n:n])
				chunk = chunk[n:]
				at += n
			}
			if !yield(boundary.Revision, events) {
				return
			}
		}
	}
}
