package times

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestAt_EnclosesTheRevision(t *testing.T) {
	for ago, want := range map[time.Duration]Bounds{
		48 * time.Hour:    {},
		time.Hour:         {10, 10},
		601 * time.Second: {10, 20},
		450 * time.Second: {20, 20}, // only the second leader knows that it lasted
		2 * time.Minute:   {30, 40},
		time.Second:       {40, 44},
	} {
		if got := twoLeaders().At(noon.Add(-ago), 44); got != want {
			t.Errorf("%v ago: got %#v, want %#v", ago, got, want)
		}
	}
}

// The second member's clock is a second off, so by the notes revision 11 came before revision 10 had ended.
func TestMerge_ToleratesClocksThatDrift(t *testing.T) {
	table := Merge([]Response{responseWith([3]int64{10, 900, 600}), responseWith([3]int64{11, 601, 2})}, noon)
	if got := table.Of(11).Text(noon); got != "11:50:00" {
		t.Error(got)
	}
	if got := table.At(noon.Add(-600500*time.Millisecond), 11); got != (Bounds{10, 11}) {
		t.Errorf("%#v", got)
	}
}

// randomNotes are those of a member that reads about once a second, with delays and outages. Revision i+1 was written
// at written[i].
func randomNotes(random *rand.Rand, written []time.Time) Response {
	upTo := func(limit time.Duration) time.Duration { return time.Duration(random.Int64N(int64(limit))) }
	a := Response{cluster: 1, served: true}
	for began := written[0].Add(upTo(20 * time.Second)); began.Before(noon); began = began.Add(time.Second) {
		read := began.Add(upTo(300 * time.Millisecond))
		ended := read.Add(upTo(300 * time.Millisecond))
		revision := revisionAt(written, read)
		if last := len(a.notes) - 1; last >= 0 && a.notes[last].revision == revision {
			a.notes[last].current = began
		} else {
			a.notes = append(a.notes, note{revision, ended, began})
		}
		if random.IntN(10) == 0 {
			began = began.Add(upTo(20 * time.Second))
		}
	}
	return a
}

func revisionAt(written []time.Time, at time.Time) int64 {
	count, _ := slices.BinarySearchFunc(written, at, time.Time.Compare)
	return int64(count)
}

func TestMerge_OverlappingNotesAreRightAndNoWiderThanAnyMembers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var written []time.Time
		for at := noon.Add(-time.Minute); at.Before(noon); at = at.Add(time.Duration(1 + random.ExpFloat64()*1e9)) {
			written = append(written, at)
		}
		members := []Response{randomNotes(random, written), randomNotes(random, written), randomNotes(random, written)}
		end := noon.Add(time.Second)
		merged := Merge(members, end)
		for i, at := range written {
			span := merged.Of(int64(i + 1))
			if span.NotBefore.After(at) || span.NotAfter.Before(at) {
				t.Fatalf("revision %d was written at %v, not in %v", i+1, at, span)
			}
			for _, member := range members {
				own := Merge([]Response{member}, end).Of(int64(i + 1))
				if own.NotBefore.After(span.NotBefore) || own.NotAfter.Before(span.NotAfter) {
					t.Fatalf("revision %d: one member knows %v, all only %v", i+1, own, span)
				}
			}
			checkMoment(t, merged, written, at.Add(time.Duration(1+random.Int64N(1e9))))
		}
	}
}

func checkMoment(t *testing.T, table Table, written []time.Time, at time.Time) {
	t.Helper()
	want := revisionAt(written, at)
	if first, _ := table.Since(at); first > want+1 {
		t.Fatalf("at revision %d, Since begins with %d", want, first)
	}
	b := table.At(at, int64(len(written)))
	if b.Lowest == 0 && at.Before(table.notes[0].reached) {
		return
	}
	if b.Lowest > want || b.Highest < want {
		t.Fatalf("at revision %d, the bounds are %#v", want, b)
	}
}
