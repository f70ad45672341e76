package codec

import "testing"

type oneValue []byte

func (v oneValue) size() int           { return sizeBytesField(len(v)) }
func (v oneValue) write(w *bodyWriter) { w.field(0x12, v) }

// spy is a message that notes how many pooled pieces it has taken.
type spy struct {
	oneValue
	chunks *int
}

func (s spy) write(w *bodyWriter) {
	s.oneValue.write(w)
	*s.chunks = len(w.chunks)
}

func TestNewResult_TakesNoPooledPieceForOneLargeValue(t *testing.T) {
	var chunks int
	result := NewResult(1, spy{make(oneValue, 1<<20), &chunks})
	defer result.Body.Release()
	if chunks != 0 || len(result.Body.Pieces) != 2 {
		t.Errorf("%d pooled pieces, and %d in all", chunks, len(result.Body.Pieces))
	}
}
