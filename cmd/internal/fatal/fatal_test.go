package fatal

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestIs_NeedsAMarkOnEveryCause(t *testing.T) {
	marked := Mark(io.EOF)
	for i, c := range []struct {
		err  error
		want bool
	}{
		{nil, false}, {io.EOF, false}, {Mark(nil), false}, {Unmark(marked), false}, {errors.Join(marked, io.EOF), false},
		{marked, true}, {fmt.Errorf("context: %w", marked), true}, {errors.Join(marked, nil, marked), true},
	} {
		if got := Is(c.err); got != c.want {
			t.Errorf("case %d, %v: got %t", i, c.err, got)
		}
	}
	if !errors.Is(marked, io.EOF) || marked.Error() != io.EOF.Error() {
		t.Errorf("the mark changes the error: %v", marked)
	}
}
