package walactor

import (
	"context"
	"testing"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/raftactor/disk"
)

const heldSteps = 3

// holdingDisk hands out a file of heldSteps steps for each one that is unlinked.
type holdingDisk struct {
	disk.Disk
	free  int64
	files []*heldFile
}

func (d *holdingDisk) FreeBytes(string) int64 { return d.free }

func (d *holdingDisk) Unlink(path string) (disk.File, error) {
	file := &heldFile{size: heldSteps * reclaimStepBytes}
	d.files = append(d.files, file)
	return file, d.Remove(path)
}

type heldFile struct {
	disk.File
	size          int64
	syncs, closes int
}

func (f *heldFile) Size() (int64, error) { return f.size, nil }

func (f *heldFile) Truncate(size int64) error {
	f.size = size
	return nil
}

func (f *heldFile) Sync(disk.Point) error {
	f.syncs++
	return nil
}

func (f *heldFile) Close() error {
	f.closes++
	return nil
}

// reclaimingWAL has deleted 10 of its 20 segments and retains the rest. No job has run yet.
func reclaimingWAL(t *testing.T, free int64) (*handWAL, *holdingDisk, *actorstest.Stepper) {
	t.Helper()
	w := retainingWAL(t, Retain{Bytes: 1 << 20})
	d := &holdingDisk{Disk: w.disk, free: free}
	w.actor.cfg.Disk = d
	step := actorstest.NewStepper(1)
	sys := actors.NewSystem(actors.Config{Name: "wal", Dispatcher: step, Clock: actorstest.NewManualClock()})
	ref, err := sys.Spawn(actors.Spec[Message]{
		Name: walName, Policy: walPolicy, Behavior: func() actors.Behavior[Message] { return w.actor },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ref.Stop(context.Background()) })
	step.Run(100)
	w.turn(Retain{Bytes: 9 * retentionSegmentBytes})
	w.purgeAll()
	return w, d, step
}

func (d *holdingDisk) expect(t *testing.T, syncs, closes int) {
	t.Helper()
	if len(d.files) != reclaimFilesMax {
		t.Fatalf("%d files were kept open", len(d.files))
	}
	for i, f := range d.files {
		if f.syncs != syncs || f.closes != closes {
			t.Errorf("file %d: %d syncs and %d closes, want %d and %d", i, f.syncs, f.closes, syncs, closes)
		}
	}
}

func TestReclaim_FreesInSyncedStepsOutsideTheTurn(t *testing.T) {
	w, d, step := reclaimingWAL(t, 1<<40)
	if n := w.segments(); n != 10 {
		t.Errorf("%d segments have a name", n)
	}
	d.expect(t, 0, 0)
	step.Run(100)
	d.expect(t, heldSteps, 1)
}

func TestReclaim_KeepsNoFileOnAShortDisk(t *testing.T) {
	w, d, _ := reclaimingWAL(t, 0)
	if w.segments() != 5 || len(d.files) != 0 {
		t.Errorf("%d segments, and %d files were kept open", w.segments(), len(d.files))
	}
}

func TestReclaim_FreesAtOnceWhenSpaceRunsOut(t *testing.T) {
	for name, notice := range map[string]func(*handWAL, *actorstest.Stepper){
		"the job":        func(_ *handWAL, step *actorstest.Stepper) { step.Run(100) },
		"retention":      func(w *handWAL, _ *actorstest.Stepper) { w.turn(walPurge{}) },
		"a failed write": func(w *handWAL, _ *actorstest.Stepper) { w.actor.freeSpace() },
	} {
		t.Run(name, func(t *testing.T) {
			w, d, step := reclaimingWAL(t, 1<<40)
			d.free = 0
			notice(w, step)
			d.expect(t, 0, 1)
			step.Run(100)
			d.expect(t, 0, 1)
		})
	}
}

func TestReclaim_StopLeavesNoFileOpen(t *testing.T) {
	w, d, _ := reclaimingWAL(t, 1<<40)
	w.actor.Stop()
	d.expect(t, 0, 1)
}
