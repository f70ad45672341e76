package usage

import (
	"strconv"
	"testing"
	"time"

	"troupe/authactor"
)

func TestDenials_AreBoundedCopies(t *testing.T) {
	var table Denials
	began, key := time.Unix(0, 0), make([]byte, 1<<20)
	for i := range denialsMax + 10 {
		for _, client := range []string{strconv.Itoa(i), "steady"} {
			table.Note(Denial{At: began.Add(time.Duration(i) * time.Second), Client: client,
				Needs: authactor.Needs{Ranges: []authactor.Need{{Key: key}}}})
		}
	}
	key[0] = 1 // a request's buffer is used again
	got := table.Recent(began.Add(time.Hour))
	if len(got) != denialsMax || got[1].Client != "steady" || got[1].Count != denialsMax+10 ||
		got[denialsMax-1].Client != "11" {
		t.Fatalf("%d denials, from %s (%d) to %s", len(got), got[1].Client, got[1].Count, got[len(got)-1].Client)
	}
	if kept := got[0].Needs.Ranges[0].Key; len(kept) != DeniedBytesMax || kept[0] != 0 {
		t.Errorf("%d bytes of the key are kept, beginning with %d", len(kept), kept[0])
	}
	if got := table.Recent(began.Add(2 * denialAge)); len(got) > 0 {
		t.Errorf("%d denials are left after two days", len(got))
	}
}
