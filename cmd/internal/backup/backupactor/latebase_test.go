package backupactor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/cmd/internal/backup/objectstore/storetest"
)

func countObjects(store *storetest.Memory, folder string) int {
	return len(slices.DeleteFunc(store.Names(), func(name string) bool { return !strings.Contains(name, folder) }))
}

// The listing before the second base shows the first as unfinished, and is over a minute old when the second fails.
func TestActor_KeepsABaseThatWasCompletedAfterTheListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tried atomic.Bool
		memory := &storetest.Memory{}
		a := spawn(t, hooked{memory, func(ctx context.Context, name string, store func() error) error {
			switch {
			case strings.Contains(name, "/bases/"):
				if !tried.Swap(true) {
					time.AfterFunc(20*time.Second, func() { _ = store() })
				}
				return errAway
			case strings.Contains(name, "/parts/") && tried.Load():
				select {
				case <-time.After(20 * time.Second):
				case <-ctx.Done():
				}
				return errAway
			}
			return store()
		}}, newHistory(1), 1, nil)
		write(5*time.Minute, a)
		if countObjects(memory, "/bases/") != 1 || !a.Report().Restorable {
			t.Errorf("the status is %+v, and the store has %v", a.Report(), memory.Names())
		}
	})
}

func TestActor_DeletesPartsThatFillTheStoreAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fills atomic.Bool
		var part atomic.Pointer[string] // while it exists, the store is full
		memory := &storetest.Memory{}
		a := spawn(t, hooked{memory, func(_ context.Context, name string, store func() error) error {
			if p := part.Load(); p != nil && slices.Contains(memory.Names(), *p) {
				return errAway
			}
			if strings.Contains(name, "/parts/") && fills.Swap(false) {
				part.Store(&name)
			}
			return store()
		}}, newHistory(1), 1, nil)
		for round := range 3 {
			write(10*time.Second, a)
			time.Sleep(4 * time.Second) // the chain reaches the base's last entry
			fills.Store(true)
			if _, err := a.TakeBase(t.Context()); !errors.Is(err, errAway) {
				t.Fatalf("base %d ends with %v", round, err)
			}
			before := countObjects(memory, "/log/")
			if write(2*lateArrivalMax, a); countObjects(memory, "/log/") == before {
				t.Fatalf("no segment was stored after base %d: %+v", round, a.Report())
			}
		}
	})
}
