package backupactor

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/cmd/internal/backup/snapshotfile"
	"troupe/proto"
	"troupe/proto/backuphealth"
)

// These tests run in a synctest bubble, where time passes only while every goroutine waits.

type running struct {
	*Client
	*source
	system *actors.System
}

func spawn(t *testing.T, store objectstore.Store, h *history, id proto.MemberID, change func(*Config)) running {
	s := &source{history: h}
	cfg := testConfig(t, store, s, id)
	if change != nil {
		change(&cfg)
	}
	system := actors.NewSystem(actors.Config{Name: "test", Log: zerolog.Nop()})
	c, err := Spawn(system, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return running{c, s, system}
}

// write commits an entry every second, for a time.
func write(d time.Duration, members ...running) {
	for range d / time.Second {
		members[0].commit(10)
		for _, m := range members {
			m.Applied(m.Position())
		}
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

// onlySpan returns the one span of a chain, after reading all of it.
func onlySpan(t *testing.T, store objectstore.Store, chain string) continuous.Span {
	t.Helper()
	a := continuous.Backup{Store: store}
	c, err := a.Chain(t.Context(), chain)
	if err != nil || len(c.Spans) != 1 || len(c.Faults) > 0 {
		t.Fatalf("got %+v, %v", c, err)
	}
	for _, base := range c.Spans[0].Bases {
		var database bytes.Buffer
		if err := a.ReadBase(t.Context(), base, &database, func(_, _ int64) {}); err != nil ||
			!bytes.Equal(database.Bytes(), databaseAt(base.Base.At.Index)) {
			t.Fatalf("%s holds %q, %v", base.Name, database.Bytes(), err)
		}
		for _, err := range a.Segments(t.Context(), base, c.Spans[0].Last) {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return c.Spans[0]
}

func wantFresh(t *testing.T, members ...running) {
	t.Helper()
	for i, m := range members {
		if s := m.Report(); !s.Restorable || s.Failing || s.Age > 3*s.FlushInterval {
			t.Fatalf("member %d has %+v", i, s)
		}
	}
}

func TestActor_RetentionKeepsEveryRestorePointOfItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := &storetest.Memory{}, newHistory(1)
		short := func(c *Config) { c.BaseInterval, c.Retention = 2*time.Minute, 5*time.Minute }
		a, b := spawn(t, store, h, 1, short), spawn(t, store, h, 2, short)
		write(6*time.Minute, a, b)
		for range 10 {
			write(70*time.Second, a, b)
			wantFresh(t, a, b)
			if age := time.Since(onlySpan(t, store, "c1-0001").From.Time); age < 5*time.Minute || age > 9*time.Minute {
				t.Fatalf("the oldest moment is %v old", age)
			}
		}
		if n := len(store.Names()); n > 200 || a.Report().Writer == b.Report().Writer {
			t.Errorf("%d objects; writers: %v, %v", n, a.Report().Writer, b.Report().Writer)
		}
	})
}

func TestActor_AMemberWithoutARetentionTakesOverTheChosenOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := &storetest.Memory{}, newHistory(1)
		for _, phase := range []struct {
			own, wantMin, wantMax time.Duration
			isDefault             bool
		}{
			{10 * time.Minute, 10 * time.Minute, 16 * time.Minute, false},
			{time.Minute, 10 * time.Minute, 16 * time.Minute, true},
			{time.Minute, 10 * time.Minute, 16 * time.Minute, true}, // from the record that the last member has repeated
			{2 * time.Minute, 2 * time.Minute, 6 * time.Minute, false},
		} {
			a := spawn(t, store, h, 1, func(c *Config) {
				c.BaseInterval, c.Retention, c.DefaultRetention = 2*time.Minute, phase.own, phase.isDefault
			})
			write(12*time.Minute, a)
			if age := time.Since(onlySpan(t, store, "c1-0001").From.Time); age < phase.wantMin || age > phase.wantMax {
				t.Fatalf("%+v: the oldest moment is %v old", phase, age)
			}
			if err := a.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestActor_IdleClusterStaysFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := &storetest.Memory{}, newHistory(1)
		a, b := spawn(t, store, h, 1, nil), spawn(t, store, h, 2, nil)
		time.Sleep(10*time.Minute + 40*time.Second)
		wantFresh(t, a, b)
		if span := onlySpan(t, store, "c1-0001"); len(span.Bases) != 1 || span.Last > 14 {
			t.Errorf("got %+v", span)
		}
	})
}

func TestActor_NewKeyAloneReadsTheLatestRestorePoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, h := &storetest.Memory{}, newHistory(1)
		for bases := 1; bases <= 2; bases++ {
			key, err := age.GenerateX25519Identity()
			if err != nil {
				t.Fatal(err)
			}
			m := spawn(t, store, h, 1, func(c *Config) { c.Recipients = []age.Recipient{key.Recipient()} })
			write(3*time.Minute, m)
			wantFresh(t, m)
			a := continuous.Backup{Store: store, Identities: []age.Identity{key}}
			c, err := a.Chain(t.Context(), "c1-0001")
			if err != nil || c.Current() == nil || len(c.Current().Bases) != bases {
				t.Fatalf("want %d bases: %+v, %v", bases, c, err)
			}
			base := c.Current().Bases[bases-1]
			err = a.ReadBase(t.Context(), base, io.Discard, func(_, _ int64) {})
			for _, failed := range a.Segments(t.Context(), base, c.Current().Last) {
				err = errors.Join(err, failed)
			}
			if err := errors.Join(err, m.Stop(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestActor_ResumesAfterTheStoreWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var away atomic.Bool
		store := hooked{&storetest.Memory{}, func(_ context.Context, _ string, store func() error) error {
			if away.Load() {
				return errAway
			}
			return store()
		}}
		a := spawn(t, store, newHistory(1), 1, func(c *Config) { c.Retention = 10 * time.Minute })
		write(time.Minute, a)
		away.Store(true)
		write(5*time.Minute, a)
		if s := a.Report(); !s.Failing || s.Age < 5*time.Minute-time.Second {
			t.Fatalf("got %+v", s)
		}
		away.Store(false)
		write(10*time.Second, a)
		wantFresh(t, a)
		onlySpan(t, store, "c1-0001")

		away.Store(true)
		write(time.Minute, a)
		a.purged = a.last() - 1
		away.Store(false)
		write(5*time.Minute, a)
		wantFresh(t, a)
		onlySpan(t, store, "c1-0001")
		write(10*time.Minute, a)
		onlySpan(t, store, "c1-0002")
		if names, _ := (continuous.Backup{Store: store}).ChainNames(t.Context()); len(names) != 1 {
			t.Errorf("after the retention there are the chains %v", names)
		}
	})
}

func TestActor_FullStoreIsPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1000)
		memory := &storetest.Memory{}
		store := hooked{memory, func(_ context.Context, _ string, store func() error) error {
			if int64(len(memory.Names())) >= free.Load() {
				return errAway
			}
			return store()
		}}
		a := spawn(t, store, newHistory(1), 1, func(c *Config) { c.BaseInterval, c.Retention = 2*time.Minute, 8*time.Minute })
		write(5*time.Minute, a)
		free.Store(int64(len(memory.Names())))
		write(4*time.Minute, a)
		if s := a.Report(); !s.Failing || onlySpan(t, store, "c1-0001").Bases[0].Base.Segment != 1 {
			t.Fatalf("before anything has expired: %+v", s)
		}
		write(4*time.Minute, a)
		if span := onlySpan(t, store, "c1-0001"); time.Since(span.To.Time) > 2*time.Minute ||
			time.Since(span.From.Time) < 8*time.Minute {
			t.Errorf("after the first base has expired: %+v", span)
		}
	})
}

func TestActor_FailingBaseReleasesItsCopyAndIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var accept atomic.Bool
		store := hooked{&storetest.Memory{}, func(_ context.Context, name string, store func() error) error {
			if strings.Contains(name, "/parts/") && !accept.Load() {
				return errAway
			}
			return store()
		}}
		a := spawn(t, store, newHistory(1), 1, nil)
		write(17*time.Second, a)
		if s := a.Report(); s.Restorable || !s.Failing || s.Age != 17*time.Second || a.copies != 0 {
			t.Fatalf("got %+v, with %d copies", s, a.copies)
		}
		accept.Store(true)
		write(time.Minute, a)
		wantFresh(t, a)
	})
}

func TestActor_BaseWhoseLastObjectFailsEndsWholeOrGone(t *testing.T) {
	const never = -1
	for name, delay := range map[string]time.Duration{"refused": never, "answer lost": 0, "late": 50 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failing atomic.Bool
				memory := &storetest.Memory{}
				a := spawn(t, hooked{memory, func(_ context.Context, name string, store func() error) error {
					if !failing.Load() || !strings.Contains(name, "/bases/") {
						return store()
					} else if delay != never {
						time.AfterFunc(delay, func() { _ = store() })
					}
					return errAway
				}}, newHistory(1), 1, nil)
				write(10*time.Second, a)
				failing.Store(true)
				if _, err := a.TakeBase(t.Context()); !errors.Is(err, errAway) {
					t.Fatalf("the base ends with %v", err)
				}
				failing.Store(false)
				write(maintenanceInterval+time.Minute, a)
				want := 2
				if delay == never {
					want = 1
				}
				chain, err := continuous.Backup{Store: memory}.Tail(t.Context(), "c1-0001")
				if err != nil || len(chain.Bases) != want || len(chain.Unfinished)+len(chain.Faults) > 0 {
					t.Errorf("want %d whole bases and nothing else in %v: %v", want, memory.Names(), err)
				}
			})
		})
	}
}

func TestActor_OnlyTheFirstBaseBeforeALostSegmentIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var losses atomic.Int64
		memory := &storetest.Memory{}
		named := func(part string) []string {
			return slices.DeleteFunc(memory.Names(), func(name string) bool { return !strings.Contains(name, part) })
		}
		a := spawn(t, hooked{memory, func(ctx context.Context, name string, store func() error) error {
			if strings.Contains(name, "/bases/") && losses.Add(-1) >= 0 {
				time.Sleep(15 * time.Second)
				segments := named("/log/")
				_ = memory.Delete(ctx, segments[len(segments)-2])
			}
			return store()
		}}, newHistory(1), 1, nil)
		write(10*time.Second, a)
		losses.Store(3)
		go func() { _, _ = a.TakeBase(t.Context()) }()
		write(3*time.Minute, a)
		wantFresh(t, a)
		if bases := named("/bases/"); len(bases) != 3 {
			t.Errorf("got %v, want the first base, one of three before a lost segment, and the last", bases)
		}
	})
}

// jobsOf returns the names of a member's running jobs, and of those that are shown as stuck.
func jobsOf(m running) (all, stuck []string) {
	for _, j := range m.system.Snapshot()[0].Jobs {
		if all = append(all, j.Name); j.Stuck(time.Now()) {
			stuck = append(stuck, j.Name)
		}
	}
	return all, stuck
}

func TestActor_HungBaseIsShownAndGivenUpWhileSegmentsGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblocked := make(chan struct{})
		store := hooked{&storetest.Memory{}, func(_ context.Context, name string, store func() error) error {
			if strings.Contains(name, "/parts/") {
				<-unblocked // as in a file system, which knows no context
			}
			return store()
		}}
		a := spawn(t, store, newHistory(1), 1, nil)
		write(time.Minute, a)
		if _, stuck := jobsOf(a); !slices.Equal(stuck, []string{"upload base"}) || a.copies != 1 {
			t.Errorf("stuck: %q, with %d copies", stuck, a.copies)
		}
		write(snapshotactor.StallTimeout, a)
		head, err := continuous.Backup{Store: store}.Head(t.Context(), "c1-0001")
		if all, _ := jobsOf(a); err != nil || head.Segment.Last+3 < a.last() || len(all) != 1 || a.copies != 0 {
			t.Errorf("the chain ends with %+v (%v); jobs: %q, with %d copies", head, err, all, a.copies)
		}
		close(unblocked)
		write(10*time.Second, a)
		wantFresh(t, a)
		onlySpan(t, store, "c1-0001")
	})
}

// slowDeletes is a store that takes ten seconds to delete an object.
type slowDeletes struct{ objectstore.Store }

func (s slowDeletes) Delete(ctx context.Context, name string) error {
	if err := actors.Pause(ctx, 10*time.Second); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

func TestActor_SlowPruningIsNotShownAsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := spawn(t, slowDeletes{&storetest.Memory{}}, newHistory(1), 1,
			func(c *Config) { c.BaseInterval, c.Retention = time.Minute, time.Minute })
		write(3*time.Minute, a)
		for range 10 {
			write(10*time.Second, a)
			if all, stuck := jobsOf(a); !slices.Equal(all, []string{"prune"}) || len(stuck) > 0 {
				t.Fatalf("jobs: %q; stuck: %q", all, stuck)
			}
		}
	})
}

func TestActor_DeletedObjectsBringANewBase(t *testing.T) {
	for part, chain := range map[string]string{"": "c1-0002", "/log/000000000005": "c1-0001", "/parts/": "c1-0001"} {
		synctest.Test(t, func(t *testing.T) {
			store := &storetest.Memory{}
			a := spawn(t, store, newHistory(1), 1, nil)
			write(time.Minute, a)
			for _, name := range store.Names() {
				if strings.Contains(name, part) {
					_ = store.Delete(t.Context(), name)
				}
			}
			write(maintenanceInterval, a)
			c, err := continuous.Backup{Store: store}.Chain(t.Context(), chain)
			if err != nil || c.Current() == nil || time.Since(c.Current().To.Time) > 9*time.Second {
				t.Fatalf("without %q: %+v, %v", part, c, err)
			}
		})
	}
}

func TestActor_StopFlushesButDoesNotWaitForAStalledStore(t *testing.T) {
	for _, stall := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var stalled atomic.Bool
			store := hooked{&storetest.Memory{}, func(ctx context.Context, _ string, store func() error) error {
				if stalled.Load() {
					<-ctx.Done()
					return ctx.Err()
				}
				return store()
			}}
			a := spawn(t, store, newHistory(1), 1, nil)
			write(11*time.Second, a)
			stalled.Store(stall)
			began := time.Now()
			if err := a.Stop(t.Context()); err != nil || time.Since(began) > stopTimeout {
				t.Fatalf("the stop took %v: %v", time.Since(began), err)
			}
			if to := onlySpan(t, store, "c1-0001").To; (to.Index == a.last()) == stall {
				t.Errorf("stalled: %v; the archive ends at %d of %d", stall, to.Index, a.last())
			}
		})
	}
}

func TestSameDisk_LeavesTheMemberItsSpace(t *testing.T) {
	dir := t.TempDir()
	s := SameDisk{Store: &storetest.Memory{}, Dir: dir + "/not/mounted",
		Member: snapshotfile.MemberDisks{Dirs: []string{dir}, FreeBytes: func(string) int64 { return 128<<20 + 10 }}}
	if err := s.Create(t.Context(), "a", make([]byte, 10)); err != nil {
		t.Error(err)
	}
	if err := s.Create(t.Context(), "b", make([]byte, 11)); causeOf(err) != backuphealth.Disk {
		t.Errorf("taking the member's space gives %v", err)
	}
	if err := s.Create(t.Context(), "a", make([]byte, 11)); !errors.Is(err, objectstore.ErrExists) {
		t.Errorf("a name that is taken gives %v", err)
	}
	s.Dir = "/dev" // only its device is looked at
	if err := s.Create(t.Context(), "c", make([]byte, 11)); err != nil {
		t.Errorf("on another file system: %v", err)
	}
}

func TestActor_NewSegmentsDoNotVouchForTheBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &storetest.Memory{}
		a := spawn(t, store, newHistory(1), 1, nil)
		write(time.Minute, a)
		for _, name := range store.Names() {
			if strings.Contains(name, "/bases/") {
				_ = store.Delete(t.Context(), name)
			}
		}
		write(time.Minute, a)
		if r := a.Report(); r.Age > 3*r.FlushInterval || r.CheckAge < time.Minute {
			t.Errorf("a minute after the base was deleted: %+v", r)
		}
		time.Sleep(maintenanceInterval - time.Minute)
		onlySpan(t, store, "c1-0001")
		if r := a.Report(); r.CheckAge == 0 || r.CheckAge > time.Minute {
			t.Errorf("after the next listing: %+v", r)
		}
	})
}
