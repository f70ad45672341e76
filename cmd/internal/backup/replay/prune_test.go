package replay_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/replay/backuptest"
)

// interrupted is a store that fails after some deletions.
type interrupted struct {
	objectstore.Store
	left int
}

func (s *interrupted) Delete(ctx context.Context, name string) error {
	if s.left--; s.left < 0 {
		return errors.New("interrupted")
	}
	return s.Store.Delete(ctx, name)
}

// twoBases returns a store with a chain of two bases, each of which is followed by a segment.
func twoBases(t *testing.T) (*storetest.Memory, *backuptest.History) {
	store := &storetest.Memory{Overwrites: true}
	h := backuptest.New(t, store, 1)
	for range 2 {
		h.Base()
		h.Apply(backuptest.Put("k", "v", 0))
		h.Segment()
	}
	return store, h
}

func tail(t *testing.T, store objectstore.Store, chain string) *continuous.Tail {
	t.Helper()
	tail, err := continuous.Backup{Store: store}.Tail(t.Context(), chain)
	if err != nil {
		t.Fatal(err)
	}
	return tail
}

func TestPrune_DeletesADamagedChainAfterAnInterruption(t *testing.T) {
	for _, lost := range []int{0, 1, 100} {
		t.Run(fmt.Sprintf("last %d segments empty", lost), func(t *testing.T) {
			for deletions, finished := 0, false; !finished; deletions++ {
				store, h := twoBases(t)
				series := tail(t, store, h.Chain).Series
				segments := slices.DeleteFunc(store.Names(), regexp.MustCompile("/bases/|/parts/").MatchString)
				for _, name := range segments[max(0, len(segments)-lost):] {
					if err := store.Create(t.Context(), name, nil); err != nil {
						t.Fatal(err)
					}
				}
				deleteAll := func(s objectstore.Store) error {
					chain := tail(t, store, h.Chain)
					if chain.Last() == nil || chain.Series != series {
						t.Fatalf("after %d deletions nothing says whose these are: %v", deletions, store.Names())
					}
					plan := continuous.Pruning{Chain: h.Chain, Proof: chain.Last(), All: true}
					return continuous.Backup{Store: s}.Prune(t.Context(), plan)
				}
				if finished = deleteAll(&interrupted{store, deletions}) == nil; !finished {
					if err := deleteAll(store); err != nil {
						t.Fatal(err)
					}
				}
				if left := store.Names(); len(left) > 0 {
					t.Fatalf("after an interruption at deletion %d, %v are left", deletions, left)
				}
			}
		})
	}
}

func TestTail_BaseInAnotherClustersChainDoesNotClaimIt(t *testing.T) {
	store, h := twoBases(t)
	other := backuptest.New(t, store, 1)
	other.Edit = func(header *continuous.Header) { header.Series = "other" }
	for range 9 {
		other.Apply(backuptest.Put("k", "v", 0))
		other.Segment()
	}
	if chain := tail(t, store, h.Chain); chain.Series == "other" || chain.Last() != nil {
		t.Errorf("the chain of series %s ends with %+v", chain.Series, chain.Last())
	}
}
